package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const maxSecret = 16 << 10 // bytes

// ReadSecret reads one line from standard input, without echo on a terminal. what names the
// secret for the user. Errors never contain the input.
func (a *App) ReadSecret(ctx context.Context, what string) (string, error) {
	read := func() ([]byte, error) { return textfile.ReadAll(a.Stdin, maxSecret) }
	if f, ok := a.Stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fd := int(f.Fd())
		before, err := term.GetState(fd)
		if err != nil {
			return "", fmt.Errorf("terminal: %w", err)
		}
		defer func() {
			_ = term.Restore(fd, before) // needed only after Ctrl-C, which abandons the read
			fmt.Fprintln(a.Stderr)
		}()
		fmt.Fprintf(a.Stderr, "Enter the %s: ", what)
		read = func() ([]byte, error) { return term.ReadPassword(fd) }
	}
	text, err := Interruptibly(ctx, read)
	if ctx.Err() != nil {
		return "", ctx.Err()
	} else if err != nil {
		return "", fault.Wrap(fault.InvalidInput, err, "read the %s from standard input", what)
	}
	secret := strings.TrimSpace(string(text))
	switch {
	case secret == "":
		return "", &fault.Error{Code: fault.InvalidInput, Message: "standard input has no " + what, Remedy: "pipe the " + what + " to the command"}
	case !utf8.ValidString(secret):
		return "", &fault.Error{Code: fault.InvalidInput, Message: "the " + what + " is not UTF-8 text", Remedy: "convert it to UTF-8, or encode binary data as its server expects, such as in base64"}
	case Escape(secret, "") != secret:
		return "", &fault.Error{Code: fault.InvalidInput, Message: "the " + what + " contains a line break or another control character", Remedy: "pass the " + what + " alone, on one line"}
	}
	a.warnIfQuoted(what, secret)
	return secret, nil
}

func (a *App) warnIfQuoted(what, secret string) {
	if textfile.Quoted(secret) {
		a.Warnf("the %s is in quotes, which are kept as a part of it", what)
	}
}
