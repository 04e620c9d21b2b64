package trust

import (
	"context"
	"encoding/pem"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

const (
	aptFile    = "/etc/apt/apt.conf.d/99paddock-recording"
	aptSetting = "Acquire::Check-Valid-Until \"false\";\n"
	// settingsFile lists the variables of prepareRecording as NAME=VALUE lines, for the containers in the sandbox.
	settingsFile = "/.paddock/trust/settings"
	javaStore    = "/.paddock/trust/cacerts"
	javaOptions  = "JAVA_TOOL_OPTIONS"
)

// prepareRecording makes the downloads of common programs independent of the date and of chance, and returns the
// variables for that. bundle is the path of the sandbox's roots, and hasJava says that a JDK's store has the CA.
func (s Sandbox) prepareRecording(ctx context.Context, bundle string, hasJava bool) map[string]string {
	if s.exists(ctx, path.Dir(aptFile)) { // A signed index expires after a week.
		s.offer(ctx, aptFile, []byte(aptSetting))
	}
	settings := map[string]string{
		"PIP_DISABLE_PIP_VERSION_CHECK": "1", // pip and npm look for their own updates once a week.
		"NPM_CONFIG_UPDATE_NOTIFIER":    "false",
		"HF_HUB_DISABLE_XET":            "1", // Xet's requests have credentials, even for public files.
	}
	if s.Replays {
		// The order of the checksum database's answers decides which of its files Go asks for. The recorded run has made the check.
		settings["GONOSUMDB"] = "*"
	}
	// Java announces this variable on its standard error, which a task's tests may read, so a JDK of the image is spared it.
	if !hasJava {
		s.offer(ctx, javaStore, keystoreOf(s.read(ctx, bundle)))
		settings[javaOptions] = strings.TrimSpace("-Djavax.net.ssl.trustStore=" + javaStore + " " + s.Envs[javaOptions])
	}
	var list []byte
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		list = fmt.Appendf(list, "%s=%s\n", name, settings[name])
	}
	s.offer(ctx, settingsFile, list)
	return settings
}

// keystoreOf returns a Java trust store with the certificates of a bundle, in a format that every JDK reads.
func keystoreOf(bundle []byte) []byte {
	var certificates [][]byte
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, block.Bytes)
		}
	}
	empty := []byte(jksMagic + "\x00\x00\x00\x00")
	return addToJKS(append(empty, jksChecksum(empty)...), certificates...)
}
