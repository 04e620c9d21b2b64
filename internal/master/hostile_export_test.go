package master

import (
	"net/http"
	"net/url"

	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// OwnOperations returns the routes that the master serves without the template center.
func (m *Master) OwnOperations() (all []openapi.Operation) {
	for _, r := range m.table(&url.URL{}, http.NotFoundHandler()) {
		if r.mode != proxied {
			all = append(all, r.Operation)
		}
	}
	return all
}
