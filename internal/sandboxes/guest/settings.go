package guest

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/opendirs"
)

const (
	maxInitBody     = 4 << 20 // bytes
	maxGenerationID = 256     // bytes
	maxClockSkew    = 100 * time.Millisecond
)

// settings holds the configuration shared by all processes and requests.
type settings struct {
	initial values // restored at the start of each generation

	mu           sync.Mutex
	active       values
	lastInit     time.Time // timestamp of the newest /init
	generationID string    // ID of the current generation
}

// values is an immutable snapshot of the settings, safe to read without a lock.
type values struct {
	base    []string          // the guest's own environment
	envs    map[string]string // variables set by /init
	token   string
	user    string
	workdir string
	// preferred, if set, replaces user for everything but the start command.
	preferred string
	// identity has the variables that name the sandbox to E2B's clients. The start command does not get
	// them, because it may continue in a copy.
	identity map[string]string
}

func newSettings(d Deps) *settings {
	initial := values{
		base: d.Environ, user: d.DefaultUser, workdir: d.DefaultWorkdir,
		envs: map[string]string{"E2B_SANDBOX": "true"},
	}
	return &settings{initial: initial, active: initial}
}

func (s *settings) current() values {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.active
}

// initRequest is the body of /init. A nil field leaves its setting unchanged.
type initRequest struct {
	EnvVars        map[string]string `json:"envVars"`
	AccessToken    *string           `json:"accessToken"`
	Timestamp      *time.Time        `json:"timestamp"`
	DefaultUser    *string           `json:"defaultUser"`
	DefaultWorkdir *string           `json:"defaultWorkdir"`
	LifecycleID    *string           `json:"lifecycleID"`
	HyperloopIP    *string           `json:"hyperloopIP"` // specific to E2B's hosts; ignored
	VolumeMounts   []json.RawMessage `json:"volumeMounts"`
	CABundle       *string           `json:"caBundle"`

	// Paddock extensions.
	Hostname     *string `json:"hostname"`
	Resolver     *string `json:"resolvConf"` // the whole /etc/resolv.conf
	GenerationID string  `json:"newLife"`    // starts a new generation unless it equals the current ID
	// Resumed says that the new generation continues the previous one, so clients may reattach to its commands.
	Resumed bool `json:"resumed"`
	// PreferredUser replaces DefaultUser, except for the start command, if the image has it.
	PreferredUser string `json:"preferredUser"`
	// Interim is the temporary hostname of a sandbox in a warm pool.
	Interim *string `json:"interimHostname"`
	// SandboxID and TemplateID are set together.
	SandboxID  string `json:"sandboxID"`
	TemplateID string `json:"templateID"`
	// OpenDirs lets every user write to the directories that are open at E2B.
	OpenDirs bool `json:"openDirs"`
}

// configure serves POST /init. It merges environment variables and replaces other settings, but ignores a
// request with an older timestamp than the last. A new generation ID aborts the calls in flight and resets
// the settings to their initial values first.
func (g *Guest) configure(w http.ResponseWriter, r *http.Request) {
	var m initRequest
	if err := readJSON(r, "init", maxInitBody, &m); err != nil { // an empty body changes nothing
		httpError(w, err)
		return
	}
	if err := g.apply(m, r.Header.Get("X-Access-Token")); err != nil {
		httpError(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// authorize checks the caller of /init, who may be a process of the sandbox. Once a token
// is set, the caller must present it in the header or repeat it in the body.
func (m initRequest) authorize(presented, token string) error {
	if token != "" && !equalSecret(presented, token) && (m.AccessToken == nil || !equalSecret(*m.AccessToken, token)) {
		return apiErrorf(connect.CodeUnauthenticated, fault.InvalidInput, "init: a different access token is already set")
	}
	return nil
}

func (g *Guest) apply(m initRequest, presented string) error {
	if len(m.VolumeMounts) > 0 || m.CABundle != nil && *m.CABundle != "" {
		return badInput("init: volumeMounts and caBundle are not supported: the runtime sets up mounts, not the guest")
	}
	for name, value := range m.EnvVars {
		if err := checkEnv(name, value); err != nil {
			return err
		}
	}
	if err := checkEnv("sandboxID", m.SandboxID+m.TemplateID); err != nil {
		return err
	}
	name := cmp.Or(m.Hostname, m.Interim)
	if name != nil {
		if err := checkHostname(*name); err != nil {
			return err
		}
	}
	if len(m.GenerationID) > maxGenerationID {
		return badInput("init: newLife is longer than %d bytes", maxGenerationID)
	}
	s := g.settings
	if err := m.authorize(presented, s.current().token); err != nil { // before the reply can reveal which users exist
		return err
	}
	if m.DefaultUser != nil && *m.DefaultUser != "" {
		if _, err := g.users.find(*m.DefaultUser); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := m.authorize(presented, s.active.token); err != nil { // it may have changed since
		return err
	}
	startsGeneration := m.GenerationID != "" && m.GenerationID != s.generationID
	if m.Timestamp != nil {
		if !startsGeneration && m.Timestamp.Before(s.lastInit) {
			return nil
		}
		s.lastInit = *m.Timestamp
		g.syncClock(*m.Timestamp)
	}
	next := s.active
	if startsGeneration {
		s.generationID, next = m.GenerationID, s.initial
		// s.mu is held, so calls of the new generation see only the new settings.
		g.generation.advance()
		g.watchers.removeAll()
		if !m.Resumed {
			g.commands.removeAll()
		}
	}
	next.envs = maps.Clone(next.envs)
	maps.Copy(next.envs, m.EnvVars)
	for _, f := range []struct {
		to   *string
		from *string
	}{{&next.token, m.AccessToken}, {&next.user, m.DefaultUser}, {&next.workdir, m.DefaultWorkdir}} {
		if f.from != nil && *f.from != "" {
			*f.to = *f.from
		}
	}
	if m.SandboxID != "" {
		next.identity = map[string]string{"E2B_SANDBOX_ID": m.SandboxID, "E2B_TEMPLATE_ID": m.TemplateID}
	}
	s.active = g.preferUser(next, m.PreferredUser)
	if m.OpenDirs && (g.init || g.root != "/") { // never on a machine that is not a sandbox
		opendirs.Open(g.root)
	}
	if m.Resolver != nil {
		if err := g.writeResolvConf(*m.Resolver); err != nil {
			return err
		}
	}
	if name == nil {
		return nil
	}
	return g.setHostname(*name, m.Hostname != nil, m.GenerationID != "")
}

// preferUser makes user the default if the image has it. The user's home then replaces the working
// directory "/", which an image has if its author set none.
func (g *Guest) preferUser(v values, user string) values {
	if user == "" {
		return v
	}
	if _, err := g.users.find(user); err != nil {
		return v
	}
	if v.preferred = user; v.workdir == "/" {
		v.workdir = ""
	}
	return v
}

// syncClock corrects a clock that stopped while the sandbox was paused. Most sandboxes share the host's
// clock and cannot set it.
func (g *Guest) syncClock(now time.Time) {
	if g.setClock == nil || time.Since(now).Abs() < maxClockSkew {
		return
	}
	if err := g.setClock(now); err != nil {
		g.log.Warn("failed to set the clock", slog.String("error", err.Error()))
	}
}

func (g *Guest) envs(w http.ResponseWriter, _ *http.Request) {
	v, envs := g.settings.current(), map[string]string{}
	maps.Copy(envs, v.identity)
	maps.Copy(envs, v.envs)
	writeJSON(w, http.StatusOK, envs)
}

// tokenExemptRoutes are public or do their own authorization.
var tokenExemptRoutes = map[string]bool{"GET /health": true, "HEAD /health": true, "GET /files": true, "HEAD /files": true, "POST /files": true, "POST /init": true}

// requireToken checks the access token, if one is set.
func (g *Guest) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token := g.settings.current().token
		if token != "" && !tokenExemptRoutes[r.Method+" "+r.URL.Path] && !equalSecret(r.Header.Get("X-Access-Token"), token) {
			httpError(w, apiErrorf(connect.CodeUnauthenticated, fault.InvalidInput, "unauthorized access, please provide a valid access token"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// allowCORS allows requests from any origin. Access depends on the token alone.
func allowCORS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" {
			h := w.Header()
			h.Set("Access-Control-Allow-Origin", "*")
			h.Set("Access-Control-Expose-Headers", "*, "+HeaderCode)
			if r.Method == http.MethodOptions {
				h.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT")
				h.Set("Access-Control-Allow-Headers", strings.Join([]string{"*", "Authorization", r.Header.Get("Access-Control-Request-Headers")}, ", "))
				h.Set("Access-Control-Max-Age", "7200")
				w.WriteHeader(http.StatusNoContent)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

func equalSecret(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

func checkEnv(name, value string) error {
	if name == "" || strings.ContainsAny(name, "=\x00") || strings.Contains(value, "\x00") {
		return badInput("'%s' is not a valid environment variable name or value", name)
	}
	return nil
}
