package serve

import "net/http"

// Reply sends err, or body as JSON.
func Reply(w http.ResponseWriter, r *http.Request, body any, err error) {
	if err != nil {
		WriteError(w, r, err)
		return
	}
	WriteJSON(w, http.StatusOK, body)
}
