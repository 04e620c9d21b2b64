package trust

import (
	"bytes"
	"context"
	"crypto/sha1"
	"crypto/x509"
	"crypto/x509/pkix"
	_ "embed"
	"encoding/asn1"
	"encoding/binary"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// shareVariables gets the variables to programs that do not inherit them: those that were already
// running, and those that sudo or a login starts. The values of envs are paths, and those of settings are not.
func (s Sandbox) shareVariables(ctx context.Context, envs, settings map[string]string) {
	quote := func(value string) string { return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'" }
	var list, profile []byte
	names := slices.Sorted(maps.Keys(envs))
	for _, name := range names {
		list = fmt.Appendf(list, "%s=%s\n", name, envs[name])
		profile = fmt.Appendf(profile, "if [ -z \"${%[1]s-}\" ] && [ -r %[2]s ]; then export %[1]s=%[2]s; fi\n", name, quote(envs[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		names = append(names, name)
		// A template that is committed from the sandbox has this script too, but its sandboxes have no recording.
		profile = fmt.Appendf(profile, "if [ -z \"${%[1]s-}\" ] && [ -r %[2]s ]; then export %[1]s=%[3]s; fi\n", name, settingsFile, quote(settings[name]))
	}
	if s.offer(ctx, envFile, list); s.Build {
		return
	}
	s.offer(ctx, "/etc/profile.d/paddock-trust.sh", profile)
	s.offer(ctx, sudoersFile, fmt.Appendf(nil, "Defaults env_keep += \"%s\"\n", strings.Join(names, " ")))
}

// addHashedNames serves the programs that look for certificates in OpenSSL's directory.
func (s Sandbox) addHashedNames(ctx context.Context, certificates []*x509.Certificate) {
	files := map[string][]byte{} // a renewed CA has the name of the old one
	for _, c := range certificates {
		files[hashedName(c)] = append(files[hashedName(c)], encode(c.Raw)...)
	}
	for name, text := range files {
		// A link belongs to the system's store, where the CA may be already.
		if at, err := s.locate(ctx, "/etc/ssl/certs/"+name); err == nil && path.Base(at.path) == name {
			s.offer(ctx, at.path, text)
		}
	}
}

// hashedName returns the name under which OpenSSL looks for a certificate in a directory. It is
// right for a subject in ASCII, with one value in each part.
func hashedName(c *x509.Certificate) string {
	hash := sha1.New()
	for _, part := range c.Subject.Names {
		text := strings.ToLower(strings.Join(strings.Fields(fmt.Sprint(part.Value)), " "))
		part.Value = asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte(text)}
		der, _ := asn1.Marshal(pkix.RelativeDistinguishedNameSET{part}) // its type was parsed from DER
		hash.Write(der)
	}
	return fmt.Sprintf("%08x.0", binary.LittleEndian.Uint32(hash.Sum(nil)))
}

//go:embed certifi_hook.py
var certifiHook []byte

const (
	importHook = "\ntry:\n    import _paddock_trust\nexcept ImportError:\n    pass\n"
	// importHidden follows in a new sitecustomize.py, which would hide one in site-packages.
	importHidden = "else:\n    _paddock_trust.import_hidden_sitecustomize()\n"
)

// extendPythons serves the programs that ask certifi for its bundle. The CA goes into the copies that
// exist, and a hook in the standard library covers those that are installed later, in any virtual environment.
func (s Sandbox) extendPythons(ctx context.Context, ca []byte, homes []string) {
	prefixes := []string{"/usr", "/usr/local"}
	if s.Fresh {
		prefixes = append(prefixes, "/opt/conda", s.Envs["VIRTUAL_ENV"])
		for _, dir := range strings.SplitN(s.Envs["PATH"], ":", maxEntries) {
			prefixes = append(prefixes, path.Dir(path.Clean(dir)))
		}
	}
	for _, home := range homes {
		prefixes = slices.Concat(prefixes, s.list(ctx, home+"/.pyenv/versions", ""), s.list(ctx, home+"/.local/share/uv/python", ""))
	}
	libraries := s.list(ctx, "/usr/lib64", "python3.")
	for _, prefix := range slices.Compact(slices.Sorted(slices.Values(prefixes[:min(len(prefixes), 4*maxEntries)]))) {
		libraries = append(libraries, s.list(ctx, path.Join(prefix, "lib"), "python3.")...)
	}
	for _, library := range libraries {
		for _, name := range []string{library + "/site-packages/certifi/cacert.pem", library + "/dist-packages/certifi/cacert.pem"} {
			if roots := s.read(ctx, name); roots != nil && lacking(roots, ca) != nil {
				s.offer(ctx, name, join(roots, ca))
			}
		}
		if !s.exists(ctx, library+"/os.py") {
			continue
		}
		s.offer(ctx, library+"/_paddock_trust.py", certifiHook)
		name := library + "/sitecustomize.py"
		if !s.exists(ctx, name) {
			s.offer(ctx, name, []byte(importHook+importHidden))
		} else if text := s.read(ctx, name); (text != nil || s.empty(ctx, name)) && !bytes.Contains(text, []byte(importHook)) {
			s.offer(ctx, name, append(text, importHook...))
		}
	}
}
