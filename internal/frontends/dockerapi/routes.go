package dockerapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// The versions of Docker's API that are served, which differ only in features that are refused.
const (
	apiMinor    = 45
	minAPIMinor = 24
)

var (
	apiVersion    = "1." + strconv.Itoa(apiMinor)
	versionPrefix = lazyregexp.New(`^/v(\d{1,4})\.(\d{1,4})(/.*)$`)
)

// request is a call of the API.
type request struct {
	*http.Request
	s   *Server
	ref string // the container, exec or image that the path names
}

func (r request) param(name string) string { return r.URL.Query().Get(name) }

// flag reads a boolean parameter as Docker does.
func (r request) flag(name string) bool { return isSet(r.param(name)) }

func isSet(value string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none", "null", "[]", "{}"}, strings.ToLower(strings.TrimSpace(value)))
}

// A handler returns an error only if it has sent nothing.
type handler func(*Server, http.ResponseWriter, request) error

type route struct {
	pattern string // the method and the path, in which * stands for a reference
	params  string // the query parameters that it honors; any other must be unset
	serve   handler
}

var routes = []route{
	{"GET /_ping", "", (*Server).ping},
	{"HEAD /_ping", "", (*Server).ping},
	{"GET /version", "", (*Server).version},
	{"GET /info", "", (*Server).info},

	{"GET /images/json", "all filters filter digests only_ids shared-size", (*Server).listImages},
	{"POST /images/create", "fromImage tag platform", (*Server).pullImage},
	{"GET /images/*/json", "", (*Server).inspectImage},
	{"DELETE /images/*", "force noprune", (*Server).removeImage},
	{"POST /images/*/tag", "repo tag force", (*Server).tagImage},
	{"POST /images/prune", "filters", (*Server).pruneImages},
	// The sizes of a build's sandboxes are flags of the server. Its cache needs no hint, and it always asks the registry.
	{"POST /build", "dockerfile t q nocache buildargs labels target platform networkmode version rm forcerm pull cachefrom", (*Server).buildImage},
	{"POST /commit", "container repo tag changes pause author comment", (*Server).commitContainer},

	{"GET /networks", "filters", (*Server).listNetworks},
	{"POST /networks/create", "", (*Server).createNetwork},
	{"GET /networks/*", "verbose scope", (*Server).inspectNetwork},
	{"DELETE /networks/*", "", (*Server).removeNetwork},
	{"GET /volumes", "filters", (*Server).listVolumes},

	{"GET /containers/json", "all limit filters size", (*Server).listContainers},
	{"POST /containers/create", "name platform", (*Server).createContainer},
	{"GET /containers/*/json", "size", (*Server).inspectContainer},
	{"DELETE /containers/*", "force v", (*Server).removeContainer},
	{"POST /containers/*/start", "", onContainer((*container).serveStart)},
	{"POST /containers/*/stop", "t signal", onContainer((*container).serveStop)},
	{"POST /containers/*/restart", "t signal", onContainer((*container).serveRestart)},
	{"POST /containers/*/kill", "signal", onContainer((*container).serveKill)},
	{"POST /containers/*/wait", "condition", onContainer((*container).serveWait)},
	{"POST /containers/*/pause", "", onContainer((*container).servePause)},
	{"POST /containers/*/unpause", "", onContainer((*container).serveUnpause)},
	{"POST /containers/*/resize", "h w", onContainer((*container).serveResize)},
	{"POST /containers/*/attach", "logs stream stdin stdout stderr detachKeys", onContainer((*container).serveAttach)},
	{"GET /containers/*/logs", "follow stdout stderr since until timestamps tail", onContainer((*container).serveLogs)},
	{"HEAD /containers/*/archive", "path", onContainer((*container).serveStat)},
	{"GET /containers/*/archive", "path", onContainer((*container).serveDownload)},
	{"PUT /containers/*/archive", "path noOverwriteDirNonDir copyUIDGID", onContainer((*container).serveUpload)},

	{"POST /containers/*/exec", "", onContainer((*container).serveExecCreate)},
	{"POST /exec/*/start", "", onExec((*execution).serveStart)},
	{"POST /exec/*/resize", "h w", onExec((*execution).serveResize)},
	{"GET /exec/*/json", "", onExec((*execution).serveInspect)},
}

const (
	useClassic = "BuildKit is not available, so set DOCKER_BUILDKIT=0, and use `docker build` or `docker compose build`"
	useNetwork = "each container has its own network; publish ports with -p, and set the policy with the flags of `paddock docker`"
)

// alternatives says what to use in place of the routes that are not served. The first match counts.
var alternatives = []struct{ paths, instead string }{
	{"/build/prune", "use `paddock tpl prune`"},
	{"/build/* /session /grpc", useClassic},
	{"/volumes /volumes/*", useBind},
	{"/networks/*", useNetwork},
	{"/events", "use `docker wait`, or `paddock events`"},
	{"/auth", "store the login with `docker login` without DOCKER_HOST; a pull passes it on"},
	{"/images/load", "use `paddock tpl create-from-image`, which uploads a local image"},
	{"/images/get /images/*/get /images/*/push", "use `paddock tpl export`"},
	{"/containers/prune", "use `docker rm`"},
	{"/containers/*/stats", "use `paddock sandbox metrics`"},
	{"/containers/*/top", "run ps with `docker exec`"},
	{"/containers/*/update", "use `paddock sandbox resize`"},
	{"/containers/*/rename", "choose the name when you create the container, and run `docker compose down` before you change a service"},
	{"/containers/*/export /containers/*/changes", "use `docker cp`"},
	{"/*", "use a real Docker engine, which can also run inside a sandbox"},
}

// match reports whether text fits a pattern with at most one *, and returns what that stands for.
func match(pattern, text string) (ref string, ok bool) {
	before, after, wild := strings.Cut(pattern, "*")
	if !wild {
		return "", pattern == text
	}
	if ref, ok = strings.CutPrefix(text, before); ok {
		ref, ok = strings.CutSuffix(ref, after)
	}
	return ref, ok && ref != ""
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.lastCall = time.Now()
	s.mu.Unlock()
	w.Header().Set("Api-Version", apiVersion)
	w.Header().Set("Ostype", "linux")
	began := time.Now()
	err := s.dispatch(w, r)
	if err != nil {
		s.noteRefusal(r, err)
		writeError(w, err)
	}
	if s.Log != nil {
		s.Log(describeCall(r, err, time.Since(began)))
	}
}

// describeCall returns a line for the log of calls. It leaves out the values of build arguments, which may be secret.
func describeCall(r *http.Request, err error, took time.Duration) string {
	outcome, query := "ok", r.URL.Query()
	if err != nil {
		status, message := describe(err)
		outcome = strconv.Itoa(status) + " " + message
	}
	query.Del("buildargs")
	target := strings.TrimSuffix(r.URL.EscapedPath()+"?"+query.Encode(), "?")
	return fmt.Sprintf("%s %.500s (%d ms): %s", r.Method, target, took.Milliseconds(), outcome)
}

func (s *Server) dispatch(w http.ResponseWriter, r *http.Request) error {
	path, err := stripVersion(r.URL.Path)
	if err != nil {
		return err
	}
	for _, route := range routes {
		ref, ok := match(route.pattern, r.Method+" "+path)
		if !ok {
			continue
		}
		var unknown []unsupported
		for name, values := range r.URL.Query() {
			if !slices.Contains(strings.Fields(route.params), name) && slices.ContainsFunc(values, isSet) {
				unknown = append(unknown, unsupported{field: fault.Clip(name, 100), value: "of " + route.pattern})
			}
		}
		if err := s.refuseOptions(unknown); err != nil {
			return err
		}
		return route.serve(s, w, request{r, s, ref})
	}
	return unserved(r.Method, path)
}

// stripVersion removes the API's version from the start of a path.
func stripVersion(path string) (string, error) {
	m := versionPrefix.FindStringSubmatch(path)
	if m == nil {
		return path, nil
	}
	switch minor, _ := strconv.Atoi(m[2]); { // it has only digits
	case m[1] != "1" || minor > apiMinor:
		return "", invalid("client version %s.%s is too new. Maximum supported API version is %s", m[1], m[2], apiVersion)
	case minor < minAPIMinor:
		return "", invalid("client version 1.%d is too old. Minimum supported API version is 1.%d", minor, minAPIMinor)
	}
	return m[3], nil
}

// unserved returns the refusal of a route.
func unserved(method, path string) error {
	// `docker inspect NAME` tries each kind of object, and goes on only after a 404.
	for _, pattern := range []string{"GET /volumes/*", "DELETE /volumes/*", "GET /plugins/*"} {
		if ref, ok := match(pattern, method+" "+path); ok {
			return errorf(http.StatusNotFound, "no such volume or plugin: %.200s", ref)
		}
	}
	var instead string
	for _, a := range alternatives {
		for pattern := range strings.FieldsSeq(a.paths) {
			if _, ok := match(pattern, path); ok && instead == "" {
				if instead = a.instead; !strings.HasSuffix(pattern, "*") { // The refusal is then the same for each container.
					path = pattern
				}
			}
		}
	}
	return refusal{errorf(http.StatusNotImplemented, "paddock docker does not support %s %.200s: %s", method, path, cmp.Or(instead, "use a Docker client"))}
}

// onContainer adapts a method of the container that the path names.
func onContainer(serve func(*container, http.ResponseWriter, request) error) handler {
	return func(s *Server, w http.ResponseWriter, r request) error {
		c, err := s.find(r.Context(), r.ref)
		if err == nil {
			err = c.use()
		}
		if err != nil {
			return err
		}
		return serve(c, w, r)
	}
}

// onExec adapts a method of the exec that the path names.
func onExec(serve func(*execution, http.ResponseWriter, request) error) handler {
	return func(s *Server, w http.ResponseWriter, r request) error {
		s.mu.Lock()
		e := s.execs[r.ref]
		s.mu.Unlock()
		if e == nil {
			return errorf(http.StatusNotFound, "No such exec instance: %.100s", r.ref)
		}
		if err := e.c.failed(); err != nil {
			return err
		}
		return serve(e, w, r)
	}
}
