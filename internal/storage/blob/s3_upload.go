package blob

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// partBytes is the size of each part of a multipart upload, and of the upload's only buffer.
	partBytes = 8 << 20
	maxParts  = 10_000 // the S3 limit; caps an object at about 78 GiB

	abortTimeout         = time.Minute
	canceledAbortTimeout = time.Second // replaces abortTimeout after cancellation, so that Put returns promptly

	conflictAttempts   = 5 // attempts for a small object while another request for its name is in progress
	conflictRetryDelay = 200 * time.Millisecond
)

// An upload is a sequential multipart upload. The library's implementation is not used because it
// drops If-None-Match from the final request, where the header matters, and treats
// io.ErrUnexpectedEOF from the source as a normal end of input.
type upload struct {
	s      *S3
	object string
	id     string
	parts  []minio.CompletePart
}

// sha256Hex returns the payload hash that is sent with each request and verified by the server,
// even over TLS. It replaces the per-chunk signatures that the library uses over plain HTTP, which
// break the connection for an empty object.
func sha256Hex(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// md5Base64 returns the checksum that is sent in addition to the SHA-256. Buckets with Object Lock
// require a checksum, and every server supports MD5.
func md5Base64(b []byte) string {
	var sum [md5.Size]byte
	fips140.WithoutEnforcement(func() { sum = md5.Sum(b) }) // not used for security; the signature covers the SHA-256
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Put implements Store. An object smaller than partBytes is sent in one request. Other objects use
// a multipart upload and become visible when the upload completes.
func (s *S3) Put(ctx context.Context, name string, body io.Reader, when Condition) error {
	if err := ValidName(name); err != nil {
		return err
	}
	o := minio.PutObjectOptions{DisableContentSha256: true} // disables per-chunk signatures; see sha256Hex
	if when == IfAbsent {
		o.SetMatchETagExcept("*")
	}
	source := &bodyReader{ctx: ctx, body: body}
	var first bytes.Buffer
	if _, err := io.CopyN(&first, source, partBytes); err != nil && err != io.EOF {
		return source.err
	}
	if first.Len() < partBytes {
		return s.putSmall(ctx, name, first.Bytes(), o)
	}
	return s.upload(ctx, name, first.Bytes(), source, o)
}

// putSmall stores an object in one request. It retries while another request for the same name is
// in progress, because the outcome of that request determines whether the name is taken.
func (s *S3) putSmall(ctx context.Context, name string, data []byte, o minio.PutObjectOptions) error {
	for attempt := 1; ; attempt++ {
		_, err := s.core.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(data), int64(len(data)), md5Base64(data), sha256Hex(data), o)
		if err == nil || attempt == conflictAttempts || !isConflict(minio.ToErrorResponse(err).Code) {
			return s.fault(ctx, name, err)
		}
		if wait.Sleep(ctx, time.Duration(attempt)*conflictRetryDelay) != nil {
			return ctx.Err()
		}
	}
}

// upload performs a multipart upload; buffer holds the first full part. On failure, it aborts the
// upload so that the bucket discards the parts. The condition is sent only with the final request,
// because AWS rejects it on the first.
func (s *S3) upload(ctx context.Context, name string, buffer []byte, source *bodyReader, o minio.PutObjectOptions) error {
	u := &upload{s: s, object: s.prefix + name}
	var err error
	if u.id, err = s.core.NewMultipartUpload(ctx, s.bucket, u.object, minio.PutObjectOptions{}); err != nil {
		return s.fault(ctx, name, err)
	}
	if err = u.send(ctx, buffer, source); err == nil {
		_, err = s.core.CompleteMultipartUpload(ctx, s.bucket, u.object, u.id, u.parts, o)
	}
	if err == nil {
		return nil
	}
	_ = u.abort(ctx)
	if source.err != nil {
		return source.err
	}
	return s.fault(ctx, name, err)
}

// send uploads buffer and then the rest of source.
func (u *upload) send(ctx context.Context, buffer []byte, source io.Reader) error {
	for n := len(buffer); n > 0; {
		if len(u.parts) == maxParts {
			return fault.New(fault.TooLarge, "object exceeds the limit of %d parts of %d bytes", maxParts, partBytes)
		}
		number := len(u.parts) + 1
		o := minio.PutObjectPartOptions{Md5Base64: md5Base64(buffer[:n]), Sha256Hex: sha256Hex(buffer[:n]), DisableContentSha256: true}
		part, err := u.s.core.PutObjectPart(ctx, u.s.bucket, u.object, u.id, number, bytes.NewReader(buffer[:n]), int64(n), o)
		if err != nil {
			return err
		}
		u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
		if n, err = io.ReadFull(source, buffer); err != nil && err != io.EOF && err != io.ErrUnexpectedEOF {
			return err // a bodyReader never returns a bare io.ErrUnexpectedEOF
		}
	}
	return nil
}

// abort discards the uploaded parts, even if ctx is done. If it fails, the parts stay billable and
// invisible to listings until a bucket lifecycle rule removes them.
func (u *upload) abort(ctx context.Context) error {
	timeout := abortTimeout
	if ctx.Err() != nil {
		timeout = canceledAbortTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	return u.s.core.AbortMultipartUpload(ctx, u.s.bucket, u.object, u.id)
}

// tryAbort starts and aborts an upload, which is the only way to test the permission to abort.
func (s *S3) tryAbort(ctx context.Context, name string) error {
	u := &upload{s: s, object: s.prefix + name}
	var err error
	if u.id, err = s.core.NewMultipartUpload(ctx, s.bucket, u.object, minio.PutObjectOptions{}); err == nil {
		err = u.abort(ctx)
	}
	return s.fault(ctx, name, err)
}
