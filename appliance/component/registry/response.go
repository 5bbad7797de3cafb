package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"roost/images"
)

const codeFull = "DENIED" // the same code as in Harbor; clients do not retry it

// refusal is an error of the OCI distribution specification.
type refusal struct {
	status  int
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e *refusal) Error() string { return e.Message }

func refuse(status int, code, format string, args ...any) error {
	return &refusal{status, code, fmt.Sprintf(format, args...)}
}

func unknown(endpoint string, n Name) error {
	code := "MANIFEST_UNKNOWN"
	if endpoint == blobsEndpoint {
		code = "BLOB_UNKNOWN"
	}
	return refuse(http.StatusNotFound, code, "the site's registry does not have %s", n)
}

// fail responds with an error. Anything but a refusal is a failure of a server behind this one, or of its disk.
func fail(w http.ResponseWriter, err error) {
	e, ok := errors.AsType[*refusal](err)
	if !ok {
		e = &refusal{http.StatusBadGateway, "UNKNOWN", err.Error()}
	}
	if e.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="roost"`)
	}
	respond(w, e.status, map[string][]*refusal{"errors": {e}})
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body) // the client is gone if this fails
}

// serveContent sends a manifest, or a blob if mediaType is empty, and closes it.
func serveContent(w http.ResponseWriter, r *http.Request, digest images.Digest, mediaType string, c io.ReadSeekCloser) {
	defer c.Close()
	if mediaType == "" {
		mediaType = "application/octet-stream"
	}
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Docker-Content-Digest", string(digest))
	http.ServeContent(eagerWriter{w}, r, "", time.Time{}, c)
}

// eagerWriter sends the header at once, because the first byte of a download may be minutes away.
type eagerWriter struct{ http.ResponseWriter }

func (w eagerWriter) WriteHeader(status int) {
	w.ResponseWriter.WriteHeader(status)
	http.NewResponseController(w.ResponseWriter).Flush() // a failure ends the body too
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }
