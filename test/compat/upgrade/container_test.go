package upgrade

// docker runs a script under `paddock docker`. Its function `api METHOD PATH [BODY]` calls Docker's API.
func (in *installation) docker(script string) string {
	in.t.Helper()
	const api = `api() { curl -sS --fail-with-body --unix-socket "${DOCKER_HOST#unix://}" -X "$1" "http://localhost$2" ${3:+--json "$3"}; }`
	return in.run("docker", "--", "sh", "-ec", api+"\n"+script)
}

// addStoppedContainer adds a container of Docker's API that has exited. Each start adds an x to a file, and prints the file.
func addStoppedContainer(in *installation) func() {
	const (
		create = `api POST '/containers/create?name=stopped' '{"Image": "box", "Cmd": ["sh", "-c", "printf x >>/root/starts; echo [$(cat /root/starts)]; exit 3"]}'`
		run    = `api POST /containers/stopped/start; api POST /containers/stopped/wait`
		log    = `api GET '/containers/stopped/logs?stdout=1'`
	)
	in.want("the first exit", in.docker(create+"\n"+run), `"StatusCode":3`)

	return func() {
		found := in.docker("api GET /containers/stopped/json\n" + log)
		for _, part := range []string{`"Status":"exited"`, `"ExitCode":3`, "[x]"} {
			in.want("the stopped container and its log", found, part)
		}
		in.want("the log after a second start", in.docker(run+"\n"+log+"\napi DELETE /containers/stopped"), "[xx]")
	}
}
