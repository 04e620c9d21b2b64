package host

import "testing"

func TestTooOld(t *testing.T) {
	for version, want := range map[string]bool{
		"f21c685": true, "0.1.0": true, "0.0.0-20261228070000-0c01bd3c": true, "0.3.0": true, "v0.3.0": true, "0.3.0-0.20261230100000": true,
		"0.4.0-0.20261231100000": false, "0.4.0": false, "0.10.0": false, "1.0.0": false, "dev": false, "": false,
	} {
		r := Registration{Version: version}
		if got := r.TooOld(); got != want {
			t.Errorf("version %q: got %t, want %t", version, got, want)
		}
		r.Machine = "directory/boot"
		if r.TooOld() {
			t.Errorf("version %q counts as too old although the cubelet names its machine", version)
		}
	}
}
