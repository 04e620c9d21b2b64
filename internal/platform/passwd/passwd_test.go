package passwd_test

import (
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/passwd"
)

func file(text string) func() (io.ReadCloser, error) {
	return func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(text)), nil }
}

func missing() (io.ReadCloser, error) { return nil, fs.ErrNotExist }

func TestFind(t *testing.T) {
	image := passwd.Files{
		Passwd: file("root:x:0:0::/root:/bin/sh\n#old:x:1000:9::/old:\n1000:x:5:5::/five:\napp:x:1000:100::/home/app/:/bin/sh\nshort:x:7:8\nbroken\n"),
		Group:  file("root:x:0:\nwheel:x:10:root\nusers:x:100:app\naudio:x:29:other,app,4321\n"),
	}
	empty := passwd.Files{Passwd: missing, Group: missing}
	for _, c := range []struct {
		files      passwd.Files
		spec, want string
	}{
		{image, "", "{root 0 0 [0 10] /root /bin/sh}"},
		{image, "app", "{app 1000 100 [100 29] /home/app /bin/sh}"},
		{image, "app:", "{app 1000 100 [100 29] /home/app /bin/sh}"},
		{image, "1000", "{app 1000 100 [100 29] /home/app /bin/sh}"},
		{image, "01000", "{app 1000 100 [100 29] /home/app /bin/sh}"},
		{image, "app:wheel", "{app 1000 10 [10] /home/app /bin/sh}"},
		{image, "1000:55", "{app 1000 55 [55] /home/app /bin/sh}"},
		{image, ":audio", "{root 0 29 [29] /root /bin/sh}"},
		{image, "4321", "{4321 4321 0 [0] / }"},
		{image, "4321:audio", "{4321 4321 29 [29] / }"},
		{image, "short", "{short 7 8 [8] / }"},
		{image, "nobody", "no such user"},
		{image, "4294967295", "no such user"},
		{image, "-1", "no such user"},
		{image, "app:none", "no such group"},
		{empty, "root", "{root 0 0 [0] /root }"},
		{empty, "65532:65532", "{65532 65532 65532 [65532] / }"},
		{empty, "app", "no such user"},
	} {
		a, err := c.files.Find(c.spec)
		got := fmt.Sprint(a)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%q: got %s, want %s", c.spec, got, c.want)
		}
	}
}
