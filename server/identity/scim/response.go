package scim

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const messagePrefix = "urn:ietf:params:scim:api:messages:2.0:"

// The error types of RFC 7644, section 3.12.
const (
	invalidFilter = "invalidFilter"
	invalidPath   = "invalidPath"
	invalidSyntax = "invalidSyntax"
	invalidValue  = "invalidValue"
	mutability    = "mutability"
	noTarget      = "noTarget"
	uniqueness    = "uniqueness"
)

// A scimError never quotes the value of an attribute that is not stored, because it could be a password.
type scimError struct {
	status   int
	scimType string
	detail   string
}

func (e *scimError) Error() string { return e.detail }

func invalid(scimType, format string, args ...any) error {
	return &scimError{http.StatusBadRequest, scimType, fmt.Sprintf(format, args...)}
}

var (
	errNoEndpoint   = &scimError{status: http.StatusNotFound, detail: "path not found; /ResourceTypes lists the endpoints"}
	errNotFound     = &scimError{status: http.StatusNotFound, detail: "the resource does not exist; search for its current id with a filter"}
	errBusy         = &scimError{status: http.StatusTooManyRequests, detail: "this node is serving too many SCIM requests of this kind; send the request again"}
	errBodyTooLarge = &scimError{status: http.StatusRequestEntityTooLarge, detail: "invalid body: must have at most 16 MiB; change the members of a large group with PATCH"}
)

// StatusFor returns the status that the sender of r receives instead of status. A temporary error is 429 for
// Okta, which repeats nothing else.
func StatusFor(r *http.Request, status int) int {
	isTemporary := status == http.StatusServiceUnavailable || status == http.StatusRequestTimeout
	if isTemporary && strings.HasPrefix(strings.ToLower(r.UserAgent()), "okta scim client") {
		return http.StatusTooManyRequests
	}
	return status
}

// errorResponse converts err. An error that is not the request's fault gets a status that providers retry.
func errorResponse(h http.Header, r *http.Request, err error) response {
	e, ok := errors.AsType[*scimError](err)
	if !ok {
		e = &scimError{status: http.StatusBadRequest, detail: err.Error()}
		switch fault.Of(err) {
		case fault.Invalid:
			e.scimType = invalidValue
		case fault.Forbidden:
			e.scimType = mutability
		case fault.Conflict:
			e.status, e.scimType = http.StatusConflict, uniqueness
		case fault.NotFound:
			e = errNotFound
		case fault.TooLarge:
			e.status = http.StatusRequestEntityTooLarge
		default:
			e.status, e.detail = http.StatusServiceUnavailable, e.detail+"; send the request again"
		}
	}
	status := StatusFor(r, e.status)
	if status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests {
		h.Set("Retry-After", "5")
	}
	body := object{"schemas": []string{messagePrefix + "Error"}, "status": strconv.Itoa(status), "detail": e.detail}
	if e.scimType != "" {
		body["scimType"] = e.scimType
	}
	return response{status, body}
}

func listResponse(resources []object, total, start int) response {
	return response{http.StatusOK, object{
		"schemas": []string{messagePrefix + "ListResponse"}, "totalResults": total, "startIndex": start,
		"itemsPerPage": len(resources), "Resources": append([]object{}, resources...),
	}}
}

func (r response) write(w http.ResponseWriter) {
	var data []byte
	w.Header().Set("Content-Type", "application/scim+json")
	if r.body != nil {
		data, _ = json.Marshal(r.body) // it has only strings, numbers and containers
		w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	}
	w.WriteHeader(r.status)
	if len(data) > 0 {
		_, _ = w.Write(data) // the client has left
	}
}
