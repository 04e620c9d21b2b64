// Command listdebs prints the name, version and path of each package of the starter templates.
// Its last argument is a directory with a mirror's index. "kernels" before that selects only the code
// interpreter, with all its languages. "compilers" selects only base, with its compilers. "desktop"
// selects only the desktop, which is otherwise left out.
package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"runtime"
	"slices"

	"github.com/paddock-dev/paddock/internal/templates/starter"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func main() {
	names, with := starter.Names(), []string(nil)
	desktop := slices.Contains(os.Args, template.StarterDesktop)
	names = slices.DeleteFunc(names, func(name string) bool { return (name == template.StarterDesktop) != desktop })
	if slices.Contains(os.Args, "kernels") {
		names, with = []string{template.StarterInterpreter}, starter.Languages()
	}
	if slices.Contains(os.Args, "compilers") {
		names, with = []string{template.StarterBase}, []string{starter.WithBuild}
	}
	if err := list(os.Args[len(os.Args)-1], names, with); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func list(dir string, names, with []string) error {
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	listed := map[string]bool{}
	for _, name := range names {
		s, err := starter.Find(name)
		if err == nil {
			s, _, err = s.With(with)
		}
		if err != nil {
			return err
		}
		sets, err := s.Resolve(context.Background(), runtime.GOARCH, &url.URL{Scheme: "http", Host: server.Listener.Addr().String()}, nil)
		if err != nil {
			return err
		}
		for _, set := range sets {
			for _, p := range set.Packages {
				if !listed[p.Name] {
					fmt.Println(p.Name, p.Version, p.Filename)
				}
				listed[p.Name] = true
			}
		}
	}
	return nil
}
