package runs

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

// withoutResult matches the commands that TestEveryChangePrintsJSON does not run.
var withoutResult = regexp.MustCompile(`^(` + strings.Join([]string{
	// These change nothing.
	`.* (list|info|show|logs|wait)|(schedule|completion) .*|help|audit|events|webhook (deliveries|test)|whoami|version|usage|doctor|env|sim|image inspect|run (diff|egress)|sandbox (metrics|url|egress|queue|ssh-config)|model test|encryption-key status`,
	`tpl (status|watch|build-status|build-watch|receipt|render)|volume downloads`,
	// These are servers, or their output is that of another program.
	`up|master|templatecenter|cubelet|proxy|e2b|cloud|controller|mcp|docker|sandbox (port-forward|ssh|run|shell)|(run|workspace) shell|workspace exec`,
	// These need a whole machine, a dead host, Debian's archive, an earlier runtime or the controller's lease.
	`install|uninstall|host remove|volume restore|tpl starter|runtime retire|ctl .*`,
	`encryption-key reset`, // needs a lost key
	`run publish`,          // needs a forge; TestPublish checks its JSON
}, "|") + `)$`)

// changes has one command on each line. NAME=field in front saves a field of its result as $NAME,
// and ! marks a command that fails and only prepares the next one.
const changes = `
tenant create acme
tenant set acme --max-storage 1Gi
KEY=id key create --tenant acme
key revoke $KEY
tenant delete acme
volume create data --size 16Mi
ID=sandbox_id sandbox create base --volume data:/data
sandbox delete $ID
volume persist data
volume delete data
secret set key --value-stdin
secret delete key
HOOK=webhook_id webhook add http://localhost:1 --all-tenants
webhook redeliver $HOOK 1
webhook set $HOOK --enabled=false
webhook delete $HOOK
ID=sandbox_id sandbox create base
sandbox exec --detach $ID -- sh -c :
sandbox cp Dockerfile $ID:/tmp/
sandbox timeout $ID 1h
sandbox refresh $ID
sandbox update $ID -l a=b
sandbox resize $ID --memory 640Mi
sandbox rotate-tokens $ID
SNAPSHOT=snapshot_id sandbox snapshot $ID
snapshot persist $SNAPSHOT
sandbox pause $ID
sandbox resume $ID
sandbox rollback $ID $SNAPSHOT
CLONE=sandbox_id sandbox clone $ID
sandbox commit $ID
JOB=job_id tpl build . -f Slowfile --detach
tpl cancel $JOB
tpl commit $SNAPSHOT --alias committed
snapshot delete $SNAPSHOT
sandbox delete $ID $CLONE
tpl build . --alias built
tpl export built oci:image
tpl create-from-image --image oci:image --alias imported
tpl create -f template.json
tpl alias built renamed
tpl share renamed
tpl unshare renamed
tpl redo renamed
tpl merge renamed
tpl compat --adopt renamed
tpl delete renamed imported committed
tpl gc
tpl prune
image build --image oci:image --out image.ext4
RUN=id run --detach --repo $REPO --template base $SCRIPT
run wait $RUN
run fetch $RUN
run delete $RUN
RUN=id run --detach --keep-open --repo $REPO --template base $SCRIPT
run send $RUN $SCRIPT
run end $RUN
RUN=id run --detach --keep-open --repo $REPO --template base $SCRIPT
run cancel $RUN
agent add other --dir image -- sh
agent delete other
model add other --protocol openai --url $MODEL --model small
model rule other --drop priority
model delete other
credential add other --host git.invalid --password-stdin
credential delete other
workspace tenant create founded --api-key founder
workspace member add bob
workspace member disable bob
workspace project create site --repo $REPO
workspace create site second
workspace restart site/second
workspace stop site/second
workspace start site/second
workspace force-stop site/second
workspace delete site/second
workspace project delete site
! workspace project create broken --repo $REPO-missing
OPERATION=id workspace operation list broken
workspace operation retry $OPERATION --detach
workspace plugin publish acme/tools 1 --package Dockerfile
workspace plugin select acme/tools 1
workspace plugin deselect acme/tools
ui
login $MASTER --ca-file $CA
logout
certs ca --dir ca
certs issue --dir ca --controller east
upgrade finalize
encryption-key rotate
recover
verify --quick
support-bundle support.tar.gz
backup backup.tar.zst
restore backup.tar.zst --data-dir restored
TOKEN=token host token
host join $MASTER --token $TOKEN --data-dir joined --config second.yaml
host revoke second
host readmit second
HOST=node_id host list
host compare $HOST
host label $HOST rack=a
host quota $HOST --cpu 8
host quarantine recover $HOST --all
host quarantine delete $HOST --all
host cordon $HOST
host uncordon $HOST
host drain $HOST
`

// A new command fails this test until it is in changes or in withoutResult.
func TestEveryChangePrintsJSON(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{TLS: true, Env: []string{fmt.Sprintf("PADDOCK_WORKSPACE_KEYS=%x:founded:founder", sha256.Sum256([]byte("founder")))}})
	for _, name := range leafCommands(c) {
		if !withoutResult.MatchString(name) && !regexp.MustCompile(`(?m)^(\w+=\w+ )?`+name+`( |$)`).MatchString(changes) {
			t.Errorf("paddock %s is not covered", name)
		}
	}
	base, err := c.Master.GetTemplate(t.Context(), cluster.Template)
	c.Check(err)
	dir := c.Git.Clone(t, cluster.Repo)
	for name, text := range map[string]string{
		"Dockerfile":    "FROM scratch\nCOPY README.md /",
		"Slowfile":      "FROM template://base\nRUN while :; do :; done",
		"second.yaml":   "cubelet: {node_id: second}",
		"template.json": fmt.Sprintf(`{"containers":[{"image":{"image":%q}}]}`, base.ArtifactID),
	} {
		c.Check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	values := map[string]string{"REPO": c.Git.URL(cluster.Repo), "MODEL": c.ModelURL, "SCRIPT": "write a.txt a", "MASTER": "https://" + c.Getenv("PADDOCK_MASTER_LISTEN")}
	values["CA"] = caFile(c)
	for line := range strings.Lines(strings.TrimSpace(changes)) {
		args := strings.Fields(line)
		variable, field, saves := strings.Cut(args[0], "=")
		if saves || variable == "!" {
			args = args[1:]
		}
		for i := range args {
			args[i] = os.Expand(args[i], func(name string) string { return values[name] })
		}
		cmd := c.Command(append([]string{"-o", "json"}, args...)...)
		cmd.Dir, cmd.Stdin = dir, strings.NewReader("secret")
		cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+c.Dir)
		got := c.Exec(cmd)
		if variable != "!" && (got.Code != 0 || !json.Valid([]byte(got.Stdout))) {
			t.Errorf("want one JSON document from %s%+v", line, got)
		}
		if m := regexp.MustCompile(`"` + field + `": *"([^"]*)"`).FindStringSubmatch(got.Stdout); saves && m != nil {
			values[variable] = m[1]
		}
	}
}

// leafCommands walks the command tree below path, as a shell's completion does.
func leafCommands(c *cluster.Cluster, path ...string) (names []string) {
	for line := range strings.Lines(c.Must(slices.Concat([]string{"__complete"}, path, []string{""})...)) {
		if name, _, described := strings.Cut(line, "\t"); described && name != "help" && name[0] != '-' {
			names = append(names, leafCommands(c, append(slices.Clip(path), name)...)...)
		}
	}
	if names == nil {
		return []string{strings.Join(path, " ")}
	}
	return names
}
