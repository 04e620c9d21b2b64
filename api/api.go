// Package api holds the OpenAPI documents that the servers serve. `make generate` writes them from the
// route tables, the comments of the request and response types, and the files in examples.
package api

import _ "embed" // for the documents

// The documents, as YAML.
var (
	//go:embed master.openapi.yaml
	Master []byte
	//go:embed templatecenter.openapi.yaml
	TemplateCenter []byte
	//go:embed workspace.openapi.yaml
	Workspace []byte
)
