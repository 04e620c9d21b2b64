package config

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// maxRulesFile is the size limit of a rules file, in bytes.
const maxRulesFile = 1 << 20

// ReadRulesFile reads a scheduler rules file. It accepts only a regular file, so it never blocks on a pipe.
func ReadRulesFile(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // opened read-only
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	return ReadRules(f)
}

// ReadRules reads scheduler rules from in. It rejects empty input, so that a file truncated by accident or
// by a full disk does not select the defaults.
func ReadRules(in io.Reader) ([]byte, error) {
	text, err := textfile.ReadAll(in, maxRulesFile)
	switch {
	case err != nil:
		return nil, err
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New("the file is empty: to use the defaults, write \"scheduler: {}\" or configure no file")
	}
	return text, nil
}
