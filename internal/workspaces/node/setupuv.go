package node

import (
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// uvRecord is the file in which uv keeps the change times of a project that it has installed from its
// sources. No call can restore those times, and if they differ, `uv run` builds the project again,
// which needs the network.
const uvRecord = ".dist-info/uv_cache.json"

type uvTime struct {
	Seconds     int64  `json:"secs_since_epoch"`
	Nanoseconds uint32 `json:"nanos_since_epoch"`
}

// renewUVRecord makes a cached record describe this checkout, by uv's default cache keys.
func (d dirs) renewUVRecord(file string) error {
	var origin struct{ URL string }
	var record map[string]json.RawMessage
	info, err := os.Stat(file)
	if err := errors.Join(err, readJSON(filepath.Join(filepath.Dir(file), "direct_url.json"), &origin), readJSON(file, &record)); err != nil {
		return err
	}
	project, err := url.Parse(origin.URL)
	if err != nil || project.Scheme != "file" || !strings.HasPrefix(project.Path+"/", d.checkout()+"/") {
		return err
	}
	var newest unix.Timespec
	for _, name := range []string{"pyproject.toml", "setup.py", "setup.cfg"} {
		var st unix.Stat_t
		if unix.Stat(filepath.Join(project.Path, name), &st) == nil && st.Ctim.Nano() > newest.Nano() {
			newest = st.Ctim
		}
	}
	if record["timestamp"] == nil || newest.Nano() == 0 {
		return nil
	}
	record["timestamp"], _ = json.Marshal(uvTime{newest.Sec, uint32(newest.Nsec)}) // cannot fail
	var directories map[string]any
	if json.Unmarshal(record["directories"], &directories) == nil {
		for name := range directories {
			var st unix.Statx_t
			switch err := unix.Statx(unix.AT_FDCWD, filepath.Join(project.Path, name), 0, unix.STATX_INO|unix.STATX_BTIME, &st); {
			case err != nil:
			case st.Mask&unix.STATX_BTIME != 0:
				directories[name] = uvTime{st.Btime.Sec, st.Btime.Nsec}
			default:
				directories[name] = st.Ino
			}
		}
		record["directories"], _ = json.Marshal(directories) // likewise
	}
	text, _ := json.Marshal(record) // likewise
	return errors.Join(os.WriteFile(file, text, 0o644), os.Chtimes(file, info.ModTime(), info.ModTime()))
}
