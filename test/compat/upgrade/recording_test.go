package upgrade

import "github.com/paddock-dev/paddock/test/egress/rig"

// addRecording records a download whose server never sends the same body twice.
func addRecording(in *installation) func() {
	const url = "https://files." + rig.Domain + "/changing"
	download := func(flag string) string {
		return in.run("sandbox", "run", "base", "--memory", "128Mi", flag, "recording", "--", "curl", "-fsS", url+"?page=2")
	}
	in.run("volume", "create", "recording", "--size", "16Mi")
	recorded := download("--record")
	if recorded == "" {
		in.t.Fatal("the release recorded an empty body")
	}

	return func() {
		in.want("the recording's downloads", in.run("volume", "downloads", "recording"), url)
		in.want("the replayed body", download("--replay"), recorded)
		in.run("volume", "delete", "recording")
	}
}
