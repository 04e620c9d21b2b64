package buildplan

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// evaluate returns the operations that change files, and the final configuration.
func evaluate(t *testing.T, spec client.BuildSpec, base Config) ([]any, Config) {
	t.Helper()
	p, err := Parse(spec)
	if err != nil {
		t.Fatal(err)
	}
	var ops []any
	var configs []Config
	for _, stage := range p.Stages {
		s := p.NewState(base)
		if stage.From.Kind == FromStage {
			s = p.NewState(configs[stage.From.Stage])
		}
		for _, step := range stage.Steps {
			switch op, err := step.Eval(s); {
			case err != nil:
				t.Fatalf("%s: %v", step.Where, err)
			case op.Run != nil:
				ops = append(ops, *op.Run)
			case op.Copy != nil:
				ops = append(ops, *op.Copy)
			case op.Mkdir != nil:
				ops = append(ops, *op.Mkdir)
			}
		}
		configs = append(configs, s.Config)
	}
	last := configs[len(configs)-1]
	last.args = nil
	return ops, last
}

func same(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

const everything = `# syntax=docker/dockerfile:1
ARG TAG=1
FROM --platform=$BUILDPLATFORM golang:$TAG AS tools
ARG TAG
ARG WHO=nobody
FROM busybox AS unused
RUN --network=host true
FROM tools AS compile
WORKDIR src
COPY --link --chown=$WHO --chmod=750 go.* cmd .
RUN --mount=type=cache,target=.cache --mount=type=secret,id=netrc,required --mount=type=secret,id=t,env=TOKEN \
    # a comment
    make
FROM template://base
ENV PATH=/app:$PATH A="x y"
ENV B=${A:+set}${C:-unset}
SHELL ["/bin/bash", "-ec"]
USER app
COPY --from=compile /out /app/
ADD v.tgz /opt
COPY <<EOF <<-'RAW' /etc/
a="$A"
EOF
	$A
	RAW
RUN <<EOF
one
two
EOF
RUN <<EOF
#!/usr/bin/python3
EOF
RUN cat <<EOF >f
$A
EOF
RUN ["echo", "$A"]
EXPOSE 80 53/UDP 8000-8001
HEALTHCHECK --retries=2 CMD test -e f
LABEL a=b
ENTRYPOINT ["app"]
`

func TestDockerfile(t *testing.T) {
	t.Parallel()
	lower := everything
	for _, keyword := range strings.Fields("ARG FROM RUN WORKDIR COPY ENV SHELL USER ADD EXPOSE HEALTHCHECK LABEL ENTRYPOINT") {
		lower = strings.ReplaceAll(lower, "\n"+keyword+" ", "\n"+strings.ToLower(keyword)+" ")
	}
	env := []string{"PATH=/app:/bin", "A=x y", "B=setunset"}
	run := func(script string, command ...string) Run {
		return Run{Command: command, Script: script, Env: env, Dir: "/", User: "app"}
	}
	for name, text := range map[string]string{
		"plain": everything, "lower case": lower, "BOM": "\ufeff" + everything,
		"CRLF": strings.ReplaceAll(everything, "\n", "\r\n"), "CR": strings.ReplaceAll(everything, "\n", "\r"),
	} {
		t.Run(name, func(t *testing.T) {
			spec := client.BuildSpec{Dockerfile: text, Args: map[string]string{"WHO": "me", "TYPO": "1"}}
			ops, config := evaluate(t, spec, Config{Env: []string{"PATH=/bin"}, Cmd: []string{"sh"}})
			same(t, ops, []any{
				Mkdir{Path: "/src"},
				Copy{Sources: []string{"go.*", "cmd"}, Dest: "/src/", Chown: "me", Chmod: new(uint32(0o750))},
				Run{
					Command: []string{"/bin/sh", "-c", "make"}, Env: []string{"PATH=/bin", "TAG=1", "WHO=me"}, Dir: "/src", Caches: []string{"/src/.cache"},
					Secrets: []Secret{{ID: "netrc", Path: "/run/secrets/netrc", Required: true, Mode: 0o400}, {ID: "t", Env: "TOKEN", Mode: 0o400}},
				},
				Copy{From: &Source{Kind: FromStage, Stage: 1}, Sources: []string{"/out"}, Dest: "/app/"},
				Copy{Sources: []string{"v.tgz"}, Dest: "/opt", Unpack: true},
				Copy{Inline: []File{{"EOF", "a=\"x y\"\n"}, {"RAW", "$A\n"}}, Dest: "/etc/"},
				run("", "/bin/bash", "-ec", "one\ntwo\n"),
				run("#!/usr/bin/python3\n"),
				run("", "/bin/bash", "-ec", "cat <<EOF >f\n$A\nEOF"),
				run("", "echo", "$A"),
			})
			same(t, config, Config{
				Entrypoint: []string{"app"}, Env: env, Shell: []string{"/bin/bash", "-ec"}, User: "app",
				ExposedPorts: []string{"53/udp", "80/tcp", "8000/tcp", "8001/tcp"}, Labels: map[string]string{"a": "b"},
				Healthcheck: &Healthcheck{Command: []string{"/bin/bash", "-ec", "test -e f"}, Retries: 2},
			})
			p, _ := Parse(spec)
			var stages []string
			for _, s := range p.Stages {
				stages = append(stages, fmt.Sprint(s.Where, " ", s.From))
			}
			same(t, stages, []string{"line 3 {2 0 golang:1}", "line 8 {1 0 }", "line 14 {3 0 base}"})
			same(t, p.Warnings, []string{`no ARG declares the build argument "TYPO"`})
		})
	}
}

func TestTarget(t *testing.T) {
	t.Parallel()
	_, config := evaluate(t, client.BuildSpec{Dockerfile: everything, Target: "Compile"}, Config{})
	same(t, config.WorkingDir, "/src")
	if _, err := Parse(client.BuildSpec{Dockerfile: everything, Target: "x"}); err == nil || !strings.Contains(err.Error(), "tools, unused, compile") {
		t.Errorf("an unknown target: %v", err)
	}
}

func TestRejectedWithItsLine(t *testing.T) {
	t.Parallel()
	other := map[bool]string{true: "arm64", false: "amd64"}[runtime.GOARCH == "amd64"]
	for code, cases := range map[*fault.Code][]string{
		fault.Unsupported: {
			"ADD ftp://example.com/$V /", "ADD git@example.com:a/b.git /", "COPY --from=$X a /", "RUN --mount=type=ssh,required x",
			"RUN --security=insecure x", "RUN --device=a/b=c,required x", "FROM --platform=linux/" + other + " a",
		},
		fault.InvalidInput: {
			"RUNN x", "RUN", "COPY a", "COPY --x a b", "COPY [a b", "COPY --from=7 a b", "COPY --from=0 a b", "RUN <<EOF", "ENV A", "ENV A=${B",
			"EXPOSE http", "EXPOSE 0", "SHELL sh", "FROM $UNSET", "RUN \x00", "RUN \xff", "RUN --mount=type=cache,target=/ x",
			"ONBUILD RUNN x", "ONBUILD FROM b", "COPY https://example.com/a /", "ADD --checksum=sha256:0 a /", "ADD --checksum=md5:0 https://example.com/a /",
			"ADD https://example.com/a.git?tga=1 /", "ADD https:///a /", "COPY --chmod=rw a /", "COPY --chmod=17777 a /", "COPY --exclude=[ a /",
			"RUN --mount=target=/ x", "RUN --mount=from=a,target=/a x",
		},
	} {
		for _, instruction := range cases {
			_, err := Parse(client.BuildSpec{Dockerfile: "FROM a AS a\n\n" + instruction + "\n"})
			if !errors.Is(err, code) || !strings.HasPrefix(err.Error(), "line 3: ") || strings.Count(err.Error(), code.Name) != 1 {
				t.Errorf("%q: got %v, want %s on line 3", instruction, err, code.Name)
			}
		}
	}
	if _, err := Parse(client.BuildSpec{Dockerfile: "FROM\u00a0a"}); err == nil || !strings.Contains(err.Error(), "FROM<U+00A0>a") {
		t.Errorf("a no-break space: %v", err)
	}
	for _, text := range []string{"", "# nothing\n", "ARG A\n", "RUN x\n", "# syntax=example.com/other\nFROM a\n"} {
		if _, err := Parse(client.BuildSpec{Dockerfile: text}); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestExpansionIsBounded(t *testing.T) {
	t.Parallel()
	for _, steps := range []string{
		strings.Repeat("ENV A=$A$A$UNKNOWN\n", 40),
		strings.Repeat("ENV A=${A//?/$A}\n", 6),
		"ENV A=" + strings.Repeat("${A//?/", 20) + "x" + strings.Repeat("}", 20),
	} {
		if _, err := Parse(client.BuildSpec{Dockerfile: "FROM a\nENV A=0123456789\n" + steps}); err == nil || !strings.Contains(err.Error(), "too much text") {
			t.Errorf("%.30q: %v", steps, err)
		}
	}
}

func TestNeeds(t *testing.T) {
	t.Parallel()
	needs, err := Needs(client.BuildSpec{Dockerfile: `FROM a
ARG TARGETARCH D=src
COPY $D $HOME/
COPY app-$TARGETARCH /
COPY --from=b /x /
ENV V=$VERSION
COPY v$V /
`})
	same(t, err, nil)
	same(t, needs, []Need{{"line 3", "src", false}, {"line 4", "app-amd64", true}, {"line 7", ".", true}, {"line 4", "app-arm64", true}})
}

func TestNeedsOfMountsAndTriggers(t *testing.T) {
	t.Parallel()
	needs, err := Needs(client.BuildSpec{Dockerfile: `FROM a AS a
ONBUILD COPY t /
FROM a
RUN --mount=source=[id],target=$HOME/m --mount=from=b,source=$X,target=/b --mount=type=cache,target=/c x
RUN --mount=type=bind x
RUN --mount=source=$X,target=/m x
COPY --parents src/**/go.mod /
ADD https://example.com/$X /
`})
	same(t, err, nil)
	same(t, needs, []Need{{"line 2", "t", false}, {"line 4", `\[id]`, false}, {"line 5", ".", false}, {"line 6", ".", true}, {"line 7", "src/*", false}})
}

func TestRareForms(t *testing.T) {
	t.Parallel()
	spec := client.BuildSpec{Dockerfile: "# syntax = docker.io/docker/dockerfile:1-labs\n# check=skip=all\n# escape=`\nFROM --platform=linux/" + runtime.GOARCH + `/v2 a AS last
ADD https://me:secret@example.com/a /
ARG TARGETSTAGE V=1.2.3
ENV A=$TARGETSTAGE B=${V%.*}-${V##*.}-${V//./_}-${U-u}${V+v} C=c:\dir
RUN --network=host --security=sandbox --device=a/b=c --mount=type=ssh x
EXPOSE 10000-20000/udp 80
HEALTHCHECK --start-interval=1s CMD ["x"]
HEALTHCHECK NONE
VOLUME ["/a"]
STOPSIGNAL 9
ONBUILD RUN x
`}
	_, config := evaluate(t, spec, Config{})
	same(t, config.Env, []string{"A=last", "B=1.2-3-1_2_3-uv", `C=c:\dir`})
	same(t, config.ExposedPorts[maxPorts:], []string{"80/tcp"})
	p, _ := Parse(spec)
	same(t, p.Warnings, []string{"line 14: a template does not keep ONBUILD triggers"})
	same(t, p.Stages[0].Steps[0].Text, "ADD https://****@example.com/a /")
	op, _ := p.Stages[0].Steps[3].Eval(p.NewState(Config{}))
	same(t, len(op.Warnings), 3)
}

func TestSteps(t *testing.T) {
	t.Parallel()
	step := func(kind string, args ...string) client.BuildStep {
		return client.BuildStep{Type: kind, Args: args, Upload: "u"}
	}
	spec := client.BuildSpec{From: "docker://debian", Steps: []client.BuildStep{
		step("COPY", "src/**/*.js", "lib", "", ""),
		step("ENV", "A", `it's "\d" $B`),
		step("WORKDIR", "/$B"),
		step("COPY", "a", ".", "root", "0"),
		step("RUN", "id", "root"),
		step("ENV", "PATH", "/v'"),
		step("RUN", "id"),
	}}
	ops, config := evaluate(t, spec, Config{Env: []string{"B=b"}, Cmd: []string{"python"}, User: "nobody", WorkingDir: "/w"})
	env := []string{"B=b", `A=it's "\d" b`, "PATH=/v'"}
	same(t, ops[1:], []any{
		Copy{Upload: "u", Sources: []string{"src"}, Dest: "/home/user/lib/", Chown: "user"},
		Mkdir{Path: "/b", User: "user"},
		Copy{Upload: "u", Sources: []string{"a"}, Dest: "/b/", Chown: "root", Chmod: new(uint32(0))},
		Run{Command: []string{"/bin/bash", "-l", "-c", "id"}, Env: env[:2], Dir: "/b", User: "root"},
		Run{Command: []string{"/bin/bash", "-l", "-c", `PATH='/v'\''':"$PATH"; id`}, Env: env, Dir: "/b", User: "user"},
	})
	same(t, config, Config{Env: env, User: "user", WorkingDir: "/b"})

	for _, bad := range []client.BuildStep{step("EXPOSE", "80"), step("RUN"), step("ENV", "A", "1", "B"), step("COPY", "a", "b", "", "rw")} {
		spec.Steps = []client.BuildStep{step("RUN", "id"), bad}
		if _, err := Parse(spec); err == nil || !strings.HasPrefix(err.Error(), "step 2: ") {
			t.Errorf("%v: %v", bad, err)
		}
	}
}
