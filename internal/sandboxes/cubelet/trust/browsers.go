package trust

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// chromiumDirs have the settings of the browsers that derive from Chromium. One may be installed later.
var chromiumDirs = []string{"/etc/chromium", "/etc/chromium-browser", "/etc/opt/chrome", "/etc/opt/chrome_for_testing", "/etc/opt/edge"}

// firefoxPolicies are the files of which Firefox reads the first that exists.
var firefoxPolicies = []string{
	"/etc/firefox/policies/policies.json",
	"/usr/lib/firefox-esr/distribution/policies.json", "/usr/lib/firefox/distribution/policies.json",
	"/usr/lib64/firefox/distribution/policies.json", "/opt/firefox/distribution/policies.json",
}

// extendChromium sets the policy CACertificates. The last file that has it wins, so it repeats the others' certificates.
func (s Sandbox) extendChromium(ctx context.Context, der []byte) {
	type policy struct{ CACertificates []string }
	for _, dir := range chromiumDirs {
		dir += "/policies/managed"
		own, all := dir+"/zz-paddock.json", policy{}
		for _, name := range s.list(ctx, dir, "") {
			if name != own {
				_ = json.Unmarshal(s.read(ctx, name), &all) // a malformed file adds nothing
			}
		}
		text, _ := json.Marshal(policy{append(all.CACertificates, base64.StdEncoding.EncodeToString(der))}) // strings always encode
		s.offer(ctx, own, text)
	}
}

// extendFirefox adds the file anchor to the policies that are in effect, unless they are malformed.
func (s Sandbox) extendFirefox(ctx context.Context, anchor string) {
	name, file := firefoxPolicies[0], map[string]any{}
	if i := slices.IndexFunc(firefoxPolicies, func(name string) bool { return s.exists(ctx, name) }); i >= 0 {
		if name = firefoxPolicies[i]; json.Unmarshal(s.read(ctx, name), &file) != nil || file == nil {
			return
		}
	}
	section := file
	for _, key := range []string{"policies", "Certificates"} {
		inner, ok := section[key].(map[string]any)
		if !ok {
			inner = map[string]any{}
		}
		section[key], section = inner, inner
	}
	if list, _ := section["Install"].([]any); !slices.Contains(list, any(anchor)) {
		section["Install"] = append(list, anchor)
		text, _ := json.Marshal(file) // it was decoded from JSON
		s.offer(ctx, name, text)
	}
}

// createNSS gives each user who has none a database with the CA. It serves the builds of Chromium that
// read no policies, such as the headless shell of Playwright and Puppeteer.
func (s Sandbox) createNSS(ctx context.Context, c *x509.Certificate, homes map[string]string) {
	const file = "pki/nssdb/cert9.db"
	db := nssDatabase(c)
	if db == nil {
		return
	}
	s.offer(ctx, "/.paddock/trust/cert9.db", db) // for users to copy
	for home, user := range homes {
		name := home + "/." + file
		old := s.read(ctx, name)
		ofAnotherCA := bytes.HasPrefix(old, db[:headerSize]) && !bytes.Equal(old, db) // any write changes the header
		if !s.mounted(name) && (ofAnotherCA || !s.exists(ctx, name) && !s.exists(ctx, home+"/.local/share/"+file)) {
			_, _ = s.Files.WriteFile(ctx, &hostpb.WriteFileTarget{Path: name}, user, bytes.NewReader(db)) // as in offer
		}
	}
}
