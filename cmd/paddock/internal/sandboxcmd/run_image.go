package sandboxcmd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// maxShownCommand bounds the bytes of an image's command in a warning.
const maxShownCommand = 200

const avoidImageCommand = "to prevent that, make a template with `paddock tpl create-from-image --image IMAGE --alias NAME --cmd sh`, and run that"

var (
	// promptProgram matches the shells and interpreters that only read their input if they have no arguments.
	promptProgram = lazyregexp.New(`^(/bin/|/usr/bin/|/usr/local/bin/)?(sh|ash|bash|dash|zsh|python[0-9.]*|pypy[0-9.]*|node|irb|jshell|julia|R)$`)
	plainWord     = lazyregexp.New(`^[\w./:=@%+,-]+$`)
)

// warnOfImageCommands says where `sandbox run --image` differs from `docker run`: the command does not go through the
// image's ENTRYPOINT, and does not replace its CMD.
func warnOfImageCommands(ctx context.Context, a *cli.App, api *client.Client, templateID string, command []string) {
	start := startCommand(ctx, api, templateID, nil)
	if len(start) == 0 {
		return
	}
	// Arguments replace CMD and follow ENTRYPOINT, so what precedes them is the entrypoint.
	withArgument := startCommand(ctx, api, templateID, []string{"argument"})
	entrypoint := withArgument[:max(len(withArgument)-1, 0)]
	if len(entrypoint) > 0 && !slices.Equal(entrypoint, command[:min(len(entrypoint), len(command))]) {
		a.Warnf("unlike `docker run`, this command skips the image's entrypoint; if your command needs it, put it first: -- %s COMMAND", shellLine(entrypoint))
	}
	if !endsAtOnce(start) {
		a.Warnf("the image's own ENTRYPOINT and CMD also run in the sandbox, beside your command: %s; %s", shellLine(start), avoidImageCommand)
	}
}

// explainImageCommand says whose program is missing if the create from an image fails for lack of one. image may be empty.
func explainImageCommand(err error, image string) error {
	if image == "" || !errors.Is(err, fault.CommandNotFound) {
		return err
	}
	return cli.WithRemedy(err, "this program is from the image's own ENTRYPOINT or CMD, which run beside your command; "+avoidImageCommand)
}

// startCommand returns the start command that a sandbox of a template would have with args. It returns nil
// after an error, because a missing warning must not fail the user's command.
func startCommand(ctx context.Context, api *client.Client, templateID string, args []string) []string {
	preview, err := api.PreviewSandbox(ctx, client.SandboxCreateRequest{TemplateID: templateID, Containers: []client.Container{{Args: args}}})
	if err != nil || preview.MergedRequest == nil || len(preview.MergedRequest.Containers) == 0 {
		return nil
	}
	return preview.MergedRequest.Containers[0].Command
}

// endsAtOnce reports whether a start command is only a shell or an interpreter, which does nothing because its input is empty.
func endsAtOnce(start []string) bool {
	if len(start) == 3 && start[0] == "/bin/sh" && start[1] == "-c" { // how a Dockerfile's "CMD bash" is stored
		start = start[2:]
	}
	return len(start) == 1 && promptProgram.MatchString(start[0])
}

// shellLine returns a command as one would type it.
func shellLine(command []string) string {
	words := slices.Clone(command)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return fault.Clip(strings.Join(words, " "), maxShownCommand)
}
