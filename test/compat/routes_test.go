package compat

import (
	"fmt"
	"go/ast"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/internal/workspaces/workspacehttp"
)

// routes reads the OpenAPI documents that the servers derive from their route tables.
func routes(t *testing.T) surface {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	db, err := store.Open(t.Context(), store.Options{DSN: "sqlite:" + filepath.Join(dir, "db"), AutoMigrate: true})
	check(t, err)
	defer func() { check(t, db.Close()) }()
	c := config.Default()
	c.Master.Addr, c.Master.TemplateCenterAddr = "http://127.0.0.1:1", "http://127.0.0.1:1" // never called
	c.TemplateCenter.WorkDir, c.TemplateCenter.CacheDir, c.ArtifactStore.Dir = filepath.Join(dir, "work"), filepath.Join(dir, "cache"), filepath.Join(dir, "artifacts")
	c.TemplateCenter.GuestBinary = filepath.Join(dir, "guest")
	check(t, os.WriteFile(c.TemplateCenter.GuestBinary, []byte("guest"), 0o600))

	m, err := master.New(master.Deps{Config: c, Store: db, Log: log, Metrics: prometheus.NewRegistry()})
	check(t, err)
	center, err := templatecenter.Open(templatecenter.Deps{Config: c, Store: db, Log: log, Metrics: prometheus.NewRegistry()})
	check(t, err)
	workspace, err := workspacehttp.Document().YAML()
	check(t, err)

	s := surface{}
	for api, text := range map[string][]byte{"master": served(t, m.Handler()), "templatecenter": served(t, center.Handler()), "workspace": workspace} {
		var d document
		check(t, yaml.Unmarshal(text, &d))
		d.addTo(s, api)
	}
	guestRoutes(t, s)
	return s
}

func served(t *testing.T, h http.Handler) []byte {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, roleapi.PathOpenAPI, nil))
	if w.Code != http.StatusOK {
		t.Fatalf("GET %s: %d %s", roleapi.PathOpenAPI, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

type document struct {
	Paths      map[string]map[string]operation `yaml:"paths"`
	Components struct {
		Schemas   map[string]*schema `yaml:"schemas"`
		Responses map[string]content `yaml:"responses"`
		Security  map[string]struct {
			Name   string `yaml:"name"`
			Scheme string `yaml:"scheme"`
		} `yaml:"securitySchemes"`
	} `yaml:"components"`
}

type operation struct {
	Parameters []struct {
		Name     string `yaml:"name"`
		In       string `yaml:"in"`
		Required bool   `yaml:"required"`
	} `yaml:"parameters"`
	Request   content            `yaml:"requestBody"`
	Responses map[string]content `yaml:"responses"`
	Security  []map[string]any   `yaml:"security"`
}

type content struct {
	ByMedia map[string]struct {
		Schema *schema `yaml:"schema"`
	} `yaml:"content"`
}

type schema struct {
	Ref        string             `yaml:"$ref"`
	Type       any                `yaml:"type"`
	Enum       []string           `yaml:"enum"`
	Properties map[string]*schema `yaml:"properties"`
	Required   []string           `yaml:"required"`
	Items      *schema            `yaml:"items"`
	Values     *schema            `yaml:"additionalProperties"`
	OneOf      []*schema          `yaml:"oneOf"`
	StreamItem *schema            `yaml:"x-item-schema"`
}

func (d document) addTo(s surface, api string) {
	for _, refusal := range d.Components.Responses {
		s.add(api+" error", d.body("response", refusal)...)
	}
	for path, methods := range d.Paths {
		for method, op := range methods {
			route := fmt.Sprintf("%s %s %s", api, strings.ToUpper(method), path)
			s.add(route, d.body("request", op.Request)...)
			for _, p := range op.Parameters {
				if p.In != "path" {
					s.add(route, p.In+" "+p.Name+optionalUnless(p.Required))
				}
			}
			for status, response := range op.Responses {
				if status != "default" {
					s.add(route, append(d.body("response", response), "status "+status)...)
				}
			}
			for _, schemes := range op.Security {
				for name := range schemes {
					s.add(route, "credential "+d.Components.Security[name].Name+d.Components.Security[name].Scheme)
				}
			}
		}
	}
}

func optionalUnless(required bool) string {
	if required {
		return ""
	}
	return optional
}

func (d document) body(direction string, c content) (details []string) {
	for media, body := range c.ByMedia {
		if media != "application/json" {
			details = append(details, direction+" as "+media)
			body.Schema = body.Schema.StreamItem
		}
		details = append(details, d.fields(body.Schema, direction+" ", "", nil)...)
	}
	return details
}

// fields lists every field below s by its path, so that type names do not matter.
func (d document) fields(s *schema, path, suffix string, within []string) (details []string) {
	if s == nil || slices.Contains(within, s.Ref) {
		return nil
	}
	if s.Ref != "" {
		return d.fields(d.Components.Schemas[filepath.Base(s.Ref)], path, suffix, append(slices.Clip(within), s.Ref))
	}
	if !strings.HasSuffix(path, " ") && !strings.HasSuffix(path, "[]") || s.Type != "object" && s.Type != nil {
		details = append(details, strings.TrimSuffix(fmt.Sprint(path, " ", s.Type), " <nil>")+suffix)
	}
	for _, value := range s.Enum {
		details = append(details, path+" = "+value)
	}
	for name, p := range s.Properties {
		required := !strings.HasPrefix(path, "request") || slices.Contains(s.Required, name)
		details = append(details, d.fields(p, path+"."+name, optionalUnless(required), within)...)
	}
	for _, one := range s.OneOf {
		details = append(details, d.fields(one, path, "", within)...)
	}
	return slices.Concat(details, d.fields(s.Items, path+"[]", "", within), d.fields(s.Values, path+".*", "", within))
}

// guestRoutes reads the guest's plain HTTP API, which has no document, from its source.
func guestRoutes(t *testing.T, s surface) {
	inspect(t, func(n ast.Node) {
		s.add("guest JSON fields", tagName(n, "json")...)
		if call, ok := n.(*ast.CallExpr); ok && len(call.Args) > 0 && literal(call.Args[0]) != "" {
			switch called(call) {
			case "Handle", "HandleFunc":
				s.add("guest " + literal(call.Args[0]))
			case "Get", "Has":
				s.add("guest query parameters and headers", literal(call.Args[0]))
			}
		}
	}, "internal/sandboxes/guest")
}
