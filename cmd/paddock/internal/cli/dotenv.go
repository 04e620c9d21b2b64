package cli

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

var (
	dotenvName    = lazyregexp.New(`^(?:export[ \t]+)?([A-Za-z_][\w.-]*)[ \t]*(=|\n)`)
	dotenvComment = lazyregexp.New(`[ \t]#.*`)
	// dotenvDollar matches the start of a reference, and also the escapes and the "$$" that keep a dollar sign from being one.
	dotenvDollar  = lazyregexp.New(`\\[\\$]|\$\$?\{|\$[$A-Za-z_]`)
	dotenvEscapes = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\t`, "\t", `\"`, `"`, `\$`, "$", `\\`, `\`)
)

// parseDotenv adds the variables of a .env file to into. It removes quotes and comments, but expands no variables. Its
// errors quote nothing from the file, which may hold secrets.
func (a *App) parseDotenv(path, text string, into map[string]string) error {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(withoutMarks(text)) + "\n"
	for line := 1; text != ""; {
		rest, err := a.parseVariable(fmt.Sprintf("%s:%d", path, line), strings.TrimLeft(text, " \t"), into)
		read := text[:len(text)-len(rest)]
		if err == nil && !strings.HasPrefix(strings.TrimSpace(read), "#") && (!utf8.ValidString(read) || strings.Contains(read, "\x00")) {
			err = errors.New("must be UTF-8 text")
		}
		if err != nil {
			return fault.New(fault.InvalidInput, "%s:%d: %v", path, line, err)
		}
		line, text = line+strings.Count(read, "\n"), rest
	}
	return nil
}

// parseVariable reads the first line of text, and any others that its value spans. text ends with a line break.
func (a *App) parseVariable(where, text string, into map[string]string) (rest string, err error) {
	line, rest, _ := strings.Cut(text, "\n")
	if line == "" || line[0] == '#' {
		return rest, nil
	}
	m := dotenvName.FindStringSubmatch(text[:len(line)+1])
	if m == nil {
		return "", errors.New("must be NAME=VALUE, with only letters, digits, '_', '.' and '-' in the name")
	}
	if m[2] != "=" {
		value, set := os.LookupEnv(m[1])
		if into[m[1]] = value; !set || !utf8.ValidString(value) {
			return "", errors.New("must be NAME=VALUE, or the name of an exported variable")
		}
		return rest, nil
	}
	value := strings.TrimLeft(text[len(m[0]):], " \t")
	quote := value[0]
	if quote != '"' && quote != '\'' {
		value = strings.Trim(dotenvComment().ReplaceAllString(line[len(m[0]):], ""), " \t")
	} else if value, rest, err = cutQuoted(value); err != nil {
		return "", err
	}
	if quote != '\'' && refersToVariable(value) {
		a.Warnf("%s: $NAME or ${NAME} is not expanded; write out the value, or put it in single quotes if that is intended", where)
	}
	if quote == '"' {
		value = dotenvEscapes.Replace(value)
	}
	into[m[1]] = value
	return rest, nil
}

// refersToVariable reports whether a shell or Docker Compose would expand a variable in value.
func refersToVariable(value string) bool {
	for _, found := range dotenvDollar().FindAllString(value, -1) {
		if found[0] == '$' && found != "$$" {
			return true
		}
	}
	return false
}

// cutQuoted returns what stands between the quote that begins text and its end, and the lines after that.
func cutQuoted(text string) (inside, rest string, _ error) {
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\\' && text[0] == '"':
			i++
		case text[i] == text[0]:
			after, rest, _ := strings.Cut(text[i+1:], "\n")
			if after = strings.TrimSpace(after); after != "" && after[0] != '#' {
				return "", "", errors.New("only a comment may follow the value's closing quote")
			}
			return text[1:i], rest, nil
		}
	}
	return "", "", errors.New("the value has no closing quote")
}
