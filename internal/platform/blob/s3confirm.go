package blob

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/paddock-dev/paddock/internal/fault"
)

// maxResult bounds what is read of a response to find out whether it is a result.
const maxResult = 1 << 20

// confirming turns a successful status into an error unless the response confirms the request. S3 may send 200 and
// then an error, and a proxy may send a page of its own. The library would take both for a stored object or for an empty
// listing. It does check the end of a multipart upload, and the responses to GET, HEAD and DELETE of an object.
type confirming struct{ next http.RoundTripper }

func (c confirming) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(r)
	if err != nil || resp.StatusCode/100 != 2 {
		return resp, err
	}
	put, copied := r.Method == http.MethodPut, r.Header.Get("X-Amz-Copy-Source") != ""
	listing := r.Method == http.MethodGet && r.URL.Query().Has("list-type")
	if !put && !listing || put && !copied && resp.Header.Get("ETag") != "" {
		return resp, nil
	}
	doc := peek(resp)
	if listing && doc.isListing() || copied && doc.XMLName.Local != "Error" && doc.ETag != "" {
		return resp, nil
	}
	_ = resp.Body.Close() // it was only read
	return nil, minio.ErrorResponse{
		StatusCode: resp.StatusCode, Code: cmp.Or(doc.Code, "without a result"),
		Message: cmp.Or(fault.Clip(doc.Message, 300), "the response does not confirm the request, and may come from a proxy"),
	}
}

// document has the fields of a copy's result and of an error.
type document struct {
	XMLName             xml.Name
	ETag, Code, Message string
}

// isListing accepts more than AWS's ListBucketResult, because stores differ in that name.
func (d document) isListing() bool { return strings.HasPrefix(d.XMLName.Local, "List") }

// peek decodes the body of resp, or only the start of a listing, and leaves the whole body to be read again.
// It returns an empty document if the body is not XML.
func peek(resp *http.Response) document {
	var seen bytes.Buffer
	decoder := xml.NewDecoder(io.TeeReader(io.LimitReader(resp.Body, maxResult), &seen))
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&seen, resp.Body), resp.Body}
	for {
		token, err := decoder.Token()
		if err != nil {
			return document{}
		}
		if root, ok := token.(xml.StartElement); ok {
			doc := document{XMLName: root.Name}
			if !doc.isListing() && decoder.DecodeElement(&doc, &root) != nil {
				return document{}
			}
			return doc
		}
	}
}
