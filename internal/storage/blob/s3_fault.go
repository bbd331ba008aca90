package blob

import (
	"context"
	"errors"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// Error codes for which the library has no constants. Both mean that another request for the same
// object is still in progress.
const (
	conditionalRequestConflict = "ConditionalRequestConflict"
	operationAborted           = "OperationAborted"
)

func isConflict(code string) bool {
	return code == conditionalRequestConflict || code == operationAborted
}

const hintCheckCredentials = "check access_key_file and secret_key_file, or the other credential source in use"

// fault converts an S3 error to a fault.Error. The message includes the server's text so that an
// operator can search for it.
func (s *S3) fault(ctx context.Context, name string, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if e, ours := errors.AsType[*fault.Error](err); ours {
		return e
	}
	r := minio.ToErrorResponse(err)
	kind, hint := s3Kind(r)
	if kind == fault.NotFound {
		return notFound(s, name)
	}
	if kind == fault.Conflict {
		return exists(s, name)
	}
	if r.StatusCode == 0 {
		return fault.New(kind, "cannot reach %s: %v", s, err).WithHint("%s", hint)
	}
	if r.Code == minio.AuthorizationHeaderMalformed && r.Region != "" {
		hint = "set region: " + r.Region
	}
	return fault.New(kind, "%s rejected the request for %s: %s (%s, status %d)", s, name, redact.Message(r.Message), r.Code, r.StatusCode).
		WithHint("%s", hint).WithDetail("s3_code", r.Code)
}

// s3Kind maps an S3 error response to a kind and a hint.
func s3Kind(r minio.ErrorResponse) (k fault.Kind, hint string) {
	switch r.Code {
	case minio.NoSuchBucket:
		return fault.Invalid, "create the bucket, or check its name and the endpoint"
	case minio.NoSuchKey:
		return fault.NotFound, ""
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidAccessKeyID":
		return fault.Unauthenticated, hintCheckCredentials
	case "ExpiredToken", "InvalidToken":
		return fault.Unauthenticated, "update all three credential files: the temporary keys have expired, or session_token_file does not match them"
	case "RequestTimeTooSkewed":
		return fault.Unauthenticated, "synchronize this machine's clock: it differs from the server's"
	case "AuthorizationHeaderMalformed", "PermanentRedirect":
		return fault.Invalid, "check region and endpoint: the bucket is in a different location"
	case conditionalRequestConflict, operationAborted:
		return fault.Unavailable, "another request for the same object is in progress; try again"
	case minio.NotImplemented:
		return fault.Unsupported, "the server does not support this operation; upgrade it or use another server"
	}
	switch r.StatusCode {
	case 0:
		return fault.Unreachable, "check the endpoint, ca_file and the network"
	case http.StatusNotFound:
		return fault.NotFound, ""
	case http.StatusUnauthorized:
		return fault.Unauthenticated, hintCheckCredentials
	case http.StatusForbidden:
		return fault.Forbidden, "grant the permission to this access key; run `mcpraft backup test-destination` to see which permissions are missing"
	case http.StatusPreconditionFailed, http.StatusConflict:
		return fault.Conflict, ""
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return fault.Overloaded, "try again later; scheduled operations retry automatically"
	}
	if r.StatusCode >= http.StatusInternalServerError {
		return fault.Unavailable, "try again later; scheduled operations retry automatically"
	}
	return fault.Invalid, ""
}
