package upgrade

import "strings"

// addForks adds a running and a paused fork. The first still maps the memory image of a deleted snapshot.
func (s *stored) addForks(in *installation) func() {
	forks := strings.Fields(in.run("sandbox", "clone", s.running, "--count", "2"))
	for _, id := range forks {
		in.run("sandbox", "timeout", id, "1h")
		in.shell(id, "echo "+id+" >/root/own")
	}
	in.run("sandbox", "pause", forks[1])

	return func() {
		in.run("sandbox", "resume", forks[1])
		for id, writer := range map[string]string{forks[0]: forks[0], forks[1]: forks[1], in.run("sandbox", "clone", forks[0]): forks[0]} {
			s.checkState(in, id, s.running, true)
			in.want("the fork's own file", in.shell(id, "cat /root/own"), writer)
			in.run("sandbox", "delete", id)
		}
	}
}
