package workspacehttp

import (
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
)

const (
	uploadPath = tenantPath + "/uploads/{sha256}"

	mediaBytes   = "application/octet-stream"
	mediaHistory = "application/x-ndjson"
)

// rawFunc writes its own response. It returns an error only if it has written nothing.
type rawFunc func(http.ResponseWriter, *request, handler) error

// rawRoute is a route whose request or response is not one JSON value.
func rawRoute(method, path, summary string, out openapi.Body, f rawFunc) route {
	return route{Operation: openapi.Operation{Method: method, Path: path, Summary: summary, Status: []int{http.StatusOK}, Out: out}, raw: f}
}

// fileRoutes returns the upload and download routes.
func fileRoutes() []route {
	put := rawRoute(http.MethodPut, uploadPath, "Upload a file under its SHA-256; the status is 200 if it existed", openapi.JSON(Upload{}), putUpload)
	put.In, put.Status = openapi.Bytes(mediaBytes), []int{http.StatusCreated, http.StatusOK}
	return []route{
		put,
		rawRoute(http.MethodGet, tenantPath+"/repositories/{key}/uploads", "List the recent uploads of a local repository, whose parts a new upload can share",
			openapi.JSON(UploadList{}), listRepositoryUploads).withFiles(),
		rawRoute(http.MethodHead, uploadPath, "Check that an uploaded file exists, and renew its grace period", openapi.Body{}, checkUpload),
		rawRoute(http.MethodGet, uploadPath, "Download an uploaded file; supports Range", openapi.Bytes(mediaBytes), getUpload).withFiles(),
		rawRoute(http.MethodGet, runPath+"/revision/bundle", "Download a Revision's Git bundle; supports Range",
			openapi.Bytes(mediaBytes), getRevision(cloud.RevisionBundle, mediaBytes)).withFiles(),
		rawRoute(http.MethodGet, runPath+"/revision/history", "Download a Revision's session history; supports Range",
			openapi.Bytes(mediaHistory), getRevision(cloud.RevisionHistory, mediaHistory)),
		rawRoute(http.MethodGet, runPath+"/revision/diff", "Get a Revision's changes as its sandbox reported them", openapi.JSON(Diff{}), getDiff),
		rawRoute(http.MethodGet, runPath+"/egress", "Get the log of a run's outbound traffic, which outlives its sandbox", openapi.JSON(client.EgressLog{}), getEgress),
	}
}

// Upload is an uploaded file. Its URL is valid as a repository or plugin URL in the same tenant.
type Upload struct {
	SHA256 string `json:"sha256"`    // SHA-256 of the content, in hex
	Size   int64  `json:"sizeBytes"` // size of the content
	URL    string `json:"url"`       // the URL by which requests name it: paddock-upload://SHA256
}

// UploadList is a list of uploads, newest first.
type UploadList struct {
	Items []Upload `json:"items"` // the uploads
}

func showUpload(u cloud.Upload) Upload { return Upload{SHA256: u.SHA256, Size: u.Size, URL: u.URL} }

func listRepositoryUploads(w http.ResponseWriter, r *request, h handler) error {
	uploads, err := h.store.ListRepositoryUploads(r.Context(), r.caller, r.PathValue("key"))
	if err == nil {
		serve.WriteJSON(w, http.StatusOK, UploadList{mapSlice(uploads, showUpload)})
	}
	return err
}

func putUpload(w http.ResponseWriter, r *request, h handler) error {
	u, err := h.store.PutUpload(r.Context(), r.caller, r.PathValue("sha256"), r.ContentLength, r.Body)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if u.Existed {
		status = http.StatusOK
	}
	serve.WriteJSON(w, status, showUpload(u))
	return nil
}

func checkUpload(w http.ResponseWriter, r *request, h handler) error {
	size, err := h.store.CheckUpload(r.Context(), r.caller, r.PathValue("sha256"))
	if err == nil {
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	}
	return err
}

func getUpload(w http.ResponseWriter, r *request, h handler) error {
	content, err := h.store.OpenUpload(r.Context(), r.caller, r.PathValue("sha256"))
	if err != nil {
		return err
	}
	defer content.Close()
	w.Header().Set("ETag", strconv.Quote(r.PathValue("sha256")))
	serve.Download(w, r.Request, mediaBytes, content)
	return nil
}

func getRevision(part cloud.RevisionPart, media string) rawFunc {
	return func(w http.ResponseWriter, r *request, h handler) error {
		o, content, err := h.store.OpenRevision(r.Context(), r.caller, r.run(), part)
		if err != nil {
			return err
		}
		defer content.Close()
		w.Header().Set("ETag", strconv.Quote(o.SHA256))
		serve.Download(w, r.Request, media, content)
		return nil
	}
}

func getEgress(w http.ResponseWriter, r *request, h handler) error {
	log, err := h.store.RunEgress(r.Context(), r.caller, r.run())
	if err == nil {
		serve.WriteJSON(w, http.StatusOK, log)
	}
	return err
}
