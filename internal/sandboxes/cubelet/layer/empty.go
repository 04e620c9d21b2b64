package layer

import "os"

// WriteEmpty writes a layer without changes, which is only the end of a tar archive.
func WriteEmpty(path string) error { return os.WriteFile(path, make([]byte, 1024), 0o600) }
