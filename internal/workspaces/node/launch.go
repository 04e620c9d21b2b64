package node

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// openModel asks the gateway for the session's model, and opens the loopback port that serves it.
func (a *agentSession) openModel(params *agentpkg.Params) (*proxy, error) {
	route := nodelink.GatewayModel + a.execution.id
	var model nodelink.Model
	err := a.node.gateway.download(a.setup, route, "", nodelink.MaxMessage, func(body io.Reader) error { return json.NewDecoder(body).Decode(&model) })
	if err != nil {
		return nil, err
	}
	p, err := a.node.gateway.listen(a.setup, route, false, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer a.session.AwaitModel()()
			next.ServeHTTP(w, r)
		})
	})
	if err != nil {
		return nil, err
	}
	params.ModelURL, params.Model = p.url, model
	return p, nil
}

// prepare resolves the agent's command and writes its configuration files.
func (a *agentSession) prepare(params agentpkg.Params) error {
	manifest, err := agentpkg.Load(params.Dir)
	if err != nil {
		return err
	}
	if a.launch, err = manifest.Launch(params); err != nil {
		return err
	}
	if a.input.PluginID == "agent/opencode" && manifest.Env["npm_config_offline"] != "" {
		const outdated = "an earlier release added this agent, so it ignores AGENTS.md and the model's settings, and its npm is offline: run `paddock agent add opencode`"
		if err := a.session.Note(outdated); err != nil {
			return err
		}
	}
	if manifest.EscapeSlash {
		a.session.EscapeSlash()
	}
	if err := os.MkdirAll(params.Home, 0o755); err != nil {
		return err
	}
	home, err := os.OpenRoot(params.Home)
	if err != nil {
		return err
	}
	defer home.Close()
	uid, gid := int(a.node.user.uid), int(a.node.user.gid)
	for name, content := range a.launch.Files {
		if err := a.removeUnusableLink(home, filepath.Dir(name)); err != nil {
			return err
		}
		// What a setup script or an earlier session left under the name may be a link or a pipe.
		if err := errors.Join(home.MkdirAll(filepath.Dir(name), 0o755), home.RemoveAll(name), home.WriteFile(name, []byte(content), 0o644)); err != nil {
			return err
		}
		for ; name != "."; name = filepath.Dir(name) {
			if err := home.Lchown(name, uid, gid); err != nil {
				return err
			}
		}
	}
	return home.Lchown(".", uid, gid)
}

// removeUnusableLink removes a link on the way to dir that is broken, absolute or leads out of the home
// directory. The Node is root, so it must not follow one.
func (a *agentSession) removeUnusableLink(home *os.Root, dir string) error {
	for ; dir != "."; dir = filepath.Dir(dir) {
		if info, err := home.Lstat(dir); err != nil || info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		if _, err := home.Stat(dir); err != nil {
			return errors.Join(home.Remove(dir), a.session.Note("A directory with the agent's settings replaces the link ~/"+dir+"."))
		}
	}
	return nil
}
