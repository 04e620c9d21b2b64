# A job for .gitlab-ci.yml: the label "paddock" on an issue or a merge request starts a run.
# A label starts no pipeline in GitLab, so add a pipeline schedule with the variable PADDOCK_POLL=true.
# Project members who may edit labels can start runs. See docs/guides/follow-ups.md.
paddock:
  image: golang:1.26
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $PADDOCK_POLL == "true"
  resource_group: paddock
  variables:
    GIT_STRATEGY: none
  before_script:
    - apt-get update -qq && apt-get install -qq jq
    - go install "github.com/paddock-dev/paddock/cmd/paddock@${PADDOCK_VERSION:-latest}"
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
