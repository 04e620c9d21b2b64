package builds

import (
	"testing"
)

func testBindMounts(t *testing.T, r rig) {
	build := func(other string) outcome {
		req := r.request(`FROM IMAGE AS tool
COPY --chown=5:6 tool /out/
FROM tool
WORKDIR /app
COPY <<EOF deps.lock
hidden
EOF
RUN --mount=type=bind,source=deps.lock,target=deps.lock --mount=source=src,target=/new/src --mount=type=tmpfs,target=/scratch \
  cat deps.lock /new/src/a >seen && touch /scratch/left && rm /out/tool
RUN --mount=type=cache,target=cache,uid=7,mode=700 --mount=source=src,target=.,rw --mount=source=deps.lock,target=a --mount=type=tmpfs,target=/scratch \
  (ls . /scratch; cat a; stat -c '%u %a' cache /scratch) >/nested && touch discarded
RUN --mount=from=tool,source=/out,target=/etc --mount=from=IMAGE,target=/image \
  test -x /image/bin/busybox && test ! -e /etc/passwd && (cat /etc/tool; stat -c %u:%g /etc/tool) >>seen
RUN --mount=source=deps.lock,target=deps.lock mv /app /moved
`)
		req.Build.Context = r.upload(map[string]string{"deps.lock": "one\n", "src/a": "a\n", "other": other, "tool": "tool\n"})
		return r.build(req)
	}
	r.expect(build("1"), `cd /moved; ls -A; cat deps.lock seen /nested; test -s /etc/passwd; for f in /new /scratch /image /etc/tool; do test ! -e $f; done`,
		"deps.lock\nseen\nhidden\none\na\ntool\n5:6\n.:\na\ncache\n\n/scratch:\none\n7 700\n0 1777\n")
	if o := build("2"); o.cached() != 4 || o.sandboxes() != 0 {
		t.Errorf("a file that is not mounted changed a cache key:\n%s", o.log)
	}
	if o := r.fail(r.request("FROM IMAGE\nRUN --mount=from=IMAGE,source=/none,target=/m true\n"), "build_step_failed", `line 2: "/none" is not in`); o.sandboxes() != 0 {
		t.Errorf("a sandbox started although a source was missing:\n%s", o.log)
	}
}
