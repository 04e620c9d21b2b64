# A job for .gitlab-ci.yml: the label "paddock" on an issue or a merge request starts a run.
# A label starts no pipeline in GitLab, so add a pipeline schedule with the variable PADDOCK_POLL=true.
# Project members who may edit labels can start runs. See docs/guides/follow-ups.md.
paddock:
  image: debian:13-slim
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $PADDOCK_POLL == "true"
  resource_group: paddock
  variables:
    GIT_STRATEGY: none
  before_script:
    - apt-get update -qq && apt-get install -qq curl git jq
    # The Linux tarball of `make package`, from an address of your own.
    - cd "$(mktemp -d)"
    - curl --fail --silent --show-error --location --output paddock.tar.gz "${PADDOCK_TARBALL_URL:?}"
    - echo "${PADDOCK_TARBALL_SHA256:?}  paddock.tar.gz" | sha256sum --check
    - tar -xf paddock.tar.gz --strip-components=1
    - export PATH="$PWD/bin:$PATH"
  script:
    # Only numbers reach the shell. The server reads the text.
    - |
      set -o pipefail
      api() { curl --fail --silent --show-error --header @<(echo "PRIVATE-TOKEN: $GITLAB_TOKEN") "$@"; }
      status=0
      for kind in issues merge_requests; do
        list="$CI_API_V4_URL/projects/$CI_PROJECT_ID/$kind"
        numbers=$(api "$list?labels=paddock&state=opened&per_page=10" | jq '.[].iid')
        for number in $numbers; do
          # Removing the label first starts each run at most once.
          api --request PUT --output /dev/null "$list/$number?remove_labels=paddock"
          paddock run --from "$CI_PROJECT_URL/-/$kind/$number" --pr --timeout 45m --detach || status=1
        done
      done
      exit $status
