package upgrade

import "strings"

// addNames adds a running and a paused sandbox with names, and a deleted one whose name is free again.
func addNames(in *installation) func() {
	ids := map[string]string{}
	for _, name := range []string{"running", "paused", "deleted"} {
		ids[name] = in.run("sandbox", "create", "box", "--name", name, "--timeout", "1h")
		in.shell(name, "echo "+ids[name]+" >/dev/shm/note")
	}
	in.run("sandbox", "pause", "paused")
	in.run("sandbox", "delete", "deleted")

	return func() {
		for _, name := range []string{"running", "paused"} {
			id := ids[name]
			if _, err := in.try("sandbox", "create", "box", "--name", name); err == nil || !strings.Contains(err.Error(), "already_exists") {
				in.t.Errorf("a second sandbox with the name %s: %v", name, err)
			}
			in.want("the reused sandbox", in.run("sandbox", "create", "box", "--name", name, "--reuse"), id)
			in.want("the sandbox found by its name", in.shell(name, "cat /dev/shm/note"), id)
			in.want("the sandbox found by the end of its ID", in.shell(id[len(id)-8:], "cat /dev/shm/note"), id)
			in.run("sandbox", "delete", name)
		}
		for name, earlier := range ids {
			if id := in.run("sandbox", "create", "box", "--name", name); id == earlier {
				in.t.Errorf("the name %s still belongs to the deleted sandbox %s", name, id)
			}
			in.run("sandbox", "delete", name)
		}
	}
}
