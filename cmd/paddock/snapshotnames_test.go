package main

import (
	"strings"
	"testing"
)

// wantFailure runs a command line that must fail, and checks parts of its standard error.
func (u *up) wantFailure(t *testing.T, line string, parts ...string) {
	t.Helper()
	code, _, errs := u.run("", strings.Fields(line)...)
	for _, part := range parts {
		if code == 0 || !strings.Contains(errs, part) {
			t.Errorf("%s: status %d, and %q must contain %q", line, code, errs, part)
		}
	}
}

func (u *up) testSnapshotNames(t *testing.T) {
	do := func(line string) string {
		t.Helper()
		return u.succeed(t, strings.Fields(line)...)
	}
	const label = " -l test=snapshot-names"
	dev := do("sandbox create box --timeout 1h --on-timeout pause --auto-resume" + label)
	defer do("sandbox delete" + label)
	u.succeed(t, "sandbox", "exec", dev, "--", "sh", "-c", "echo >/tmp/saved")
	first := do("sandbox snapshot " + dev + " --name before")
	do("sandbox exec " + dev + " -- busybox rm /tmp/saved")
	do("sandbox rollback " + dev + " before")
	do("sandbox exec " + dev + " -- cat /tmp/saved")
	do("sandbox run before -- cat /tmp/saved")
	do("sandbox create before --count 2" + label)
	do("tpl commit before --alias from-before")
	do("tpl delete from-before")

	// Flags that turn an inherited setting off must work as they do with an ID.
	const create = "sandbox create before --request-id by-name --timeout never --auto-resume=false" + label
	made := do(create)
	s, err := u.api.GetSandbox(t.Context(), made)
	check(t, err)
	if s.SnapshotID != first || s.Timeout != -1 || s.AutoResume {
		t.Errorf("%+v", s)
	}

	second := do("sandbox snapshot " + dev + " --name before")
	for _, line := range []string{"sandbox create before", "sandbox run before true", "tpl commit before", "snapshot info before", "snapshot delete before"} {
		u.wantFailure(t, line, "snapshot_ambiguous", first, second)
	}
	do("snapshot delete " + second)
	do("snapshot delete before")
	if again := do(create); again != made {
		t.Errorf("the repeated create returned %s, want %s", again, made)
	}
	u.wantFailure(t, "sandbox create before -v data:/data", "template_not_found")
	u.wantFailure(t, "sandbox create box --request-id by-name -v data:/data", "submission_conflict")
	u.wantFailure(t, "tpl commit before", "sandbox_not_found")

	do("sandbox snapshot " + dev + " --name box")
	u.wantFailure(t, "sandbox run box -- cat /tmp/saved", "names both")
	do("snapshot delete box")
}
