package debian

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ulikunitz/xz"
)

// Files returns the files that a .deb installs.
func Files(deb io.Reader) (*tar.Reader, error) {
	const magic, headerSize = "!<arch>\n", 60
	r := bufio.NewReader(deb)
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(r, header[:len(magic)]); err != nil || string(header[:len(magic)]) != magic {
		return nil, errors.New("it is not a Debian package")
	}
	for {
		if _, err := io.ReadFull(r, header); err != nil {
			return nil, fmt.Errorf("it has no member data.tar.xz: %w", err)
		}
		size, err := strconv.ParseUint(strings.TrimSpace(string(header[48:58])), 10, 30)
		if err != nil {
			return nil, fmt.Errorf("the size of a member: %w", err)
		}
		if strings.TrimRight(string(header[:16]), " /") == "data.tar.xz" {
			data, err := xz.NewReader(bufio.NewReader(io.LimitReader(r, int64(size))))
			if err != nil {
				return nil, err
			}
			return tar.NewReader(data), nil
		}
		if _, err := r.Discard(int(size + size%2)); err != nil {
			return nil, err
		}
	}
}
