package source

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"path/filepath"

	dockerconfig "github.com/docker/cli/cli/config"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// savedLogin returns the credentials that Docker or Podman has for a repository. Their parser rejects a
// file that is not plain UTF-8, which is therefore decoded and parsed again.
func savedLogin(ctx context.Context, repo name.Repository) (authn.Authenticator, error) {
	auth, err := authn.Resolve(ctx, authn.DefaultKeychain, repo)
	if err == nil {
		return auth, nil
	}
	raw := loginFile()
	if textfile.Encoding(string(raw)) == "" {
		return nil, err
	}
	logins, err := dockerconfig.LoadFromReader(textfile.NewReader(bytes.NewReader(raw)))
	if err != nil {
		return nil, err
	}
	registry := repo.RegistryStr()
	if registry == name.DefaultRegistry {
		registry = authn.DefaultAuthKey
	}
	for _, key := range []string{repo.String(), registry} {
		c, err := logins.GetAuthConfig(key)
		if err != nil {
			return nil, err
		}
		if login := (authn.AuthConfig{Username: c.Username, Password: c.Password, IdentityToken: c.IdentityToken, RegistryToken: c.RegistryToken}); login != (authn.AuthConfig{}) {
			return authn.FromConfig(login), nil
		}
	}
	return authn.Anonymous, nil
}

// loginFile returns the content of the file that authn.DefaultKeychain reads, if there is one.
func loginFile() []byte {
	home, _ := os.UserHomeDir() // a service may have none
	for _, path := range []string{
		filepath.Join(cmp.Or(os.Getenv("DOCKER_CONFIG"), home+"/.docker"), "config.json"),
		os.Getenv("REGISTRY_AUTH_FILE"),
		os.Getenv("XDG_RUNTIME_DIR") + "/containers/auth.json",
		cmp.Or(os.Getenv("XDG_CONFIG_HOME"), home+"/.config") + "/containers/auth.json",
	} {
		if raw, err := os.ReadFile(path); err == nil {
			return raw
		}
	}
	return nil
}
