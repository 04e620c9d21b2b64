package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestRequestScalarsAreTakenAsWritten(t *testing.T) {
	for text, want := range map[string]string{
		"containers:\n- resources: {cpu: 0.5, mem: 512}":                           `{"cpu":"0.5","mem":"512"}`,
		"containers:\n- command: [sleep, 1000, ~, true, 1e3, .inf, 0x10]":          `["sleep","1000","~","true","1e3",".inf","0x10"]`,
		"containers:\n- envs: [{key: A, value: 08080}, {key: B, value: null}]":     `[{"key":"A","value":"08080"},{"key":"B","value":"null"}]`,
		"containers:\n- r_limit: {no_file: 01000}":                                 `"no_file":1000}`,
		"containers:\n- r_limit: {no_file: '4096'}":                                `"no_file":4096}`,
		"containers:\r\n- args:\r\n  - |\r\n    a\r\n    b\r\n":                    `["a\nb\n"]`,
		"labels: {1.10: 1.10, day: 2026-01-02, s: !!str 1, no: No}":                `{"1.10":"1.10","day":"2026-01-02","no":"No","s":"1"}`,
		"labels:\n  empty:\n  a: b":                                                `{"a":"b","empty":""}`,
		"annotations: {com.exposed_ports: 8080}\n---\n":                            `{"com.exposed_ports":"8080"}`,
		"cube_network_config: {allowInternetAccess: yes, AllowPublicTraffic: off}": `{"allowInternetAccess":true,"allowPublicTraffic":false}`,
		"volumes: [{volume_source: {empty_dir: {size_limit: 2, medium: 0}}}]":      `{"medium":0,"size_limit":"2"}`,
		"\ufeff{\n\t\"labels\": {\"v\": 1.10, \"u\": \"\\/\\ud83d\\udc0e\"}}":      `{"u":"/🐎","v":"1.10"}`,
		"\xff\xfea\x00l\x00i\x00a\x00s\x00:\x00 \x00\xe9\x00":                      `"alias":"é"`,
	} {
		if x := against(t, http.StatusOK, "{}", text, "tpl", "create", "-f", "-"); x.code != 0 || !strings.Contains(x.sent, want) {
			t.Errorf("%q: %+v\nwant %s", text, x, want)
		}
	}
}

func TestRequestMistakesNameFileLineAndField(t *testing.T) {
	for text, want := range map[string]string{
		"labels: {}\n---\nalias: a":                                  ":2: the file has a second document",
		"labels:\n  a: Caf\xe9":                                      ":2: the text is not UTF-8",
		"{\n\"labels\": {\"a\": \"Caf\xe9\"}}":                       ":2: the text is not UTF-8",
		"containers:\n- command: sleep 1000":                         ":2: containers.command: must be a list",
		"containers:\n- name: a\n  resources: {mem: lots}":           `:3: containers.resources.mem: size "lots"`,
		"containers:\n- r_limit: {no_file: -1}":                      `:2: containers.r_limit.no_file: "-1": the number is out of range`,
		"{\n\"timeout\": \"soon\"}":                                  `:2: timeout: "soon": must be a whole number`,
		`{"cube_network_config": {"denyOut": ["a"], "denyout": []}}`: ":1: cube_network_config.denyout: duplicate field",
		"cube_network_config:\n  deny_out: [a.example]":              ":2: cube_network_config.deny_out: a network policy has no such field; the nearest is denyOut",
		"cube_netwrok_config: {denyOut: [a.example]}":                ":1: cube_netwrok_config: no such field",
		"containers:\n- security_context: {seccomp: x}":              ":2: containers.security_context.seccomp: no such field",
		"allow_public_traffic: false":                                ":1: allow_public_traffic: no such field",
		"containers:\n- cube_network_config: {}":                     ":2: containers.cube_network_config: no such field",
	} {
		for _, command := range []string{"tpl render -f -", "schedule --dry-run -f -"} {
			if x := against(t, http.StatusOK, "{}", text, strings.Fields(command)...); x.code != 2 || x.sent != "" || !strings.Contains(x.stderr, "standard input"+want) {
				t.Errorf("%s, %q: %+v\nwant %s", command, text, x, want)
			}
		}
	}
}
