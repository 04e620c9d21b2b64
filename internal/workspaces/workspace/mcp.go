package workspace

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// The transports of an MCP server.
const (
	MCPStdio = "stdio"
	MCPHTTP  = "http"
	MCPSSE   = "sse"
)

// MCPPlaceholder stands for a credential that an injection rule supplies outside the sandbox.
const MCPPlaceholder = "injected"

const (
	maxMCPServers = 32
	maxMCPBytes   = 32 << 10
)

// MCPServer is a Model Context Protocol server that a run's agent may use.
type MCPServer struct {
	Name    string            `json:"name" api:"required"` // the name under which the agent sees it
	Type    string            `json:"type,omitempty"`      // stdio, http or sse; default: http with a url, else stdio
	Command string            `json:"command,omitempty"`   // the program of a stdio server, in the sandbox
	Args    []string          `json:"args,omitempty"`      // that program's arguments
	Env     map[string]string `json:"env,omitempty"`       // that program's variables
	URL     string            `json:"url,omitempty"`       // the address of an http or sse server
	Headers map[string]string `json:"headers,omitempty"`   // headers of the requests to that address
}

var (
	mcpName     = lazyregexp.New(`^[\pL\pN@_][\pL\pN@_ ./:-]{0,127}$`)
	mcpVariable = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_.-]*$`)
	mcpHeader   = lazyregexp.New("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

	credentialName = lazyregexp.New(`(?i)(token|secret|passw(or)?d|(api|access|private|secret)key|authorization|cookie|(^|[_.-])(key|pat|pass|auth))$`)
	// vagueName also names settings such as `--auth oauth` and PROJECT_KEY=SHOP, so the value decides.
	vagueName = lazyregexp.New(`(?i)((^|[_.-])key|auth)$`)
	// secretKeyName and plainKeyName are the kinds of keys that are, and that are not, credentials.
	secretKeyName = lazyregexp.New(`(?i)(api|access|private|secret|auth|account|master|admin|service|role|encryption|signing|licen[sc]e|subscription)[_.-]key$`)
	plainKeyName  = lazyregexp.New(`(?i)(^|[_.-])(project|space|issue|team|board|org|organization|repo|partition|sort|primary|foreign|cache|routing|object|row|public)[_.-]key$`)
	// notSecret matches a switch, and the path of a file.
	notSecret = lazyregexp.New(`^((?i:true|false|yes|no|on|off|none|null|0|1)|(~|\.\.?|/workspace|/etc|/home|/run|/var|/opt|/tmp)/[\w./-]+)$`)
	// credentialText matches the keys of common providers, and the value of an Authorization header.
	credentialText = lazyregexp.New(`\b(gh[opsu]_|github_pat_|glpat-|xox[abp]-|sk-|sk_live_|AKIA)[\w-]{16,}|\bBearer [\w.~+/-]{16,}`)
	embeddedURL    = lazyregexp.New(`[a-z][a-z0-9+]*://[^"']+`)
)

// IsCredentialName reports whether a variable, header, flag or query parameter is named like a credential.
func IsCredentialName(name string) bool {
	return credentialName.MatchString(name) && !plainKeyName.MatchString(name)
}

// IsCredential reports whether a named value looks like a real credential. The name may be empty.
func IsCredential(name, value string) bool {
	vague := vagueName.MatchString(name) && !secretKeyName.MatchString(name)
	if words := strings.Fields(value); IsCredentialName(name) && len(words) > 0 && (len(value) >= 12 || !vague) && !notSecret.MatchString(value) {
		return len(words) > 2 || words[len(words)-1] != MCPPlaceholder
	}
	for word := range strings.FieldsSeq(value) {
		match := embeddedURL.FindStringSubmatch(word)
		if match == nil {
			continue
		}
		u, err := url.Parse(match[0])
		if err != nil || IsLoopbackHost(u.Hostname()) { // such a password opens nothing outside the sandbox
			continue
		}
		if password, _ := u.User.Password(); password != "" && password != MCPPlaceholder {
			return true
		}
		for key, values := range u.Query() {
			if IsCredentialName(key) && IsCredential(key, values[0]) {
				return true
			}
		}
	}
	return credentialText.MatchString(value)
}

// IsLoopbackHost reports whether the host of a URL is the sandbox itself.
func IsLoopbackHost(host string) bool {
	return slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, strings.ToLower(host))
}

// EncodeMCP validates servers and returns them as a [Task] has them. Its errors quote no values.
func EncodeMCP(servers []MCPServer) (string, error) {
	if len(servers) > maxMCPServers {
		return "", fault.New(fault.MCPConfigInvalid, "a run can have at most %d MCP servers", maxMCPServers)
	}
	all, seen := []MCPServer{}, map[string]bool{}
	for _, s := range servers {
		if s.Type == "" {
			if s.Type = MCPStdio; s.URL != "" {
				s.Type = MCPHTTP
			}
		}
		if seen[s.Name] {
			return "", fault.New(fault.MCPConfigInvalid, "two MCP servers are named %.128q", s.Name)
		}
		all, seen[s.Name] = append(all, s), true
	}
	text, err := json.Marshal(all)
	if err != nil || len(text) > maxMCPBytes {
		return "", fault.New(fault.MCPConfigInvalid, "the settings of the MCP servers exceed %d KiB", maxMCPBytes>>10)
	}
	for _, s := range all {
		if err := s.Check(); err != nil {
			err.Message = fmt.Sprintf("MCP server %.128q: %s", s.Name, err.Message)
			return "", err
		}
	}
	return string(text), nil
}

// DecodeMCP is the inverse of [EncodeMCP].
func DecodeMCP(text string) (servers []MCPServer) {
	_ = json.Unmarshal([]byte(text), &servers) // EncodeMCP wrote it, or it is empty
	return servers
}

// Check validates a server whose Type is set.
func (s MCPServer) Check() *fault.Error {
	if problem := s.problem(); problem != "" {
		return &fault.Error{Code: fault.MCPConfigInvalid, Message: problem}
	}
	if where := s.findCredential(); where != "" {
		return &fault.Error{Code: fault.MCPSecret, Message: where + " seems to contain a credential"}
	}
	return nil
}

func (s MCPServer) problem() string {
	switch {
	case !mcpName.MatchString(s.Name):
		return "the name must have 1 to 128 letters, digits, spaces or characters of @_./:-"
	case s.Type == MCPStdio:
		return s.stdioProblem()
	case s.Type != MCPHTTP && s.Type != MCPSSE:
		return "the type must be stdio, http or sse"
	case s.Command != "" || len(s.Args)+len(s.Env) > 0:
		return "an http or sse server takes no command, args or env"
	}
	if u, err := url.Parse(s.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		return "the url must begin with https:// or http:// and a host, without a user name"
	}
	for name, value := range s.Headers {
		if !mcpHeader.MatchString(name) || strings.ContainsFunc(value, unicode.IsControl) {
			return "a header has an invalid name, or a control character in its value"
		}
	}
	return ""
}

func (s MCPServer) stdioProblem() string {
	switch {
	case strings.TrimSpace(s.Command) == "":
		return "it needs a command or a url"
	case s.URL != "" || len(s.Headers) > 0:
		return "a stdio server takes no url or headers"
	case strings.ContainsRune(s.Command+strings.Join(s.Args, ""), 0):
		return "the command or an argument contains a NUL byte"
	}
	for name, value := range s.Env {
		if !mcpVariable.MatchString(name) || strings.ContainsRune(value, 0) {
			return "a variable has an invalid name, or a NUL byte in its value"
		}
	}
	return ""
}

// findCredential describes the first setting that looks like a credential, or returns "".
func (s MCPServer) findCredential() string {
	for _, pairs := range []map[string]string{s.Env, s.Headers} {
		for _, name := range slices.Sorted(maps.Keys(pairs)) {
			if IsCredential(name, pairs[name]) {
				return "the value of " + fault.Clip(name, 128)
			}
		}
	}
	flag := ""
	for i, arg := range s.Args {
		name, value := flag, arg // --token VALUE
		if flag = ""; strings.HasPrefix(arg, "-") {
			name, flag = "", arg
		}
		if at := strings.IndexAny(arg, "=:"); at > 0 && IsCredentialName(arg[:at]) { // --token=VALUE, or a header
			name, value = arg[:at], arg[at+1:]
		}
		if IsCredential(name, value) {
			return fmt.Sprint("argument ", i+1)
		}
		if strings.Contains(flag, "=") || strings.HasPrefix(flag, "--no-") {
			flag = ""
		}
	}
	if IsCredential("", s.Command+" "+s.URL) {
		return "the command or url"
	}
	return ""
}
