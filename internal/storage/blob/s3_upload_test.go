package blob

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// A deadBucket begins an upload and then answers nothing.
type deadBucket struct{}

func (deadBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPost && r.URL.Query().Has("uploads") {
		answer := "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(answer)), Request: r}, nil
	}
	<-r.Context().Done()
	return nil, r.Context().Err()
}

func TestWhoGivesUpAnUploadDoesNotWaitForADeadBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := minio.New("bucket.test", &minio.Options{Creds: credentials.NewStaticV4("key", "a-long-secret", ""), Region: defaultRegion, Transport: deadBucket{}})
		if err != nil {
			t.Fatal(err)
		}
		s := &S3{core: minio.Core{Client: client}, bucket: "bucket"}
		ctx, cancel := context.WithCancel(t.Context())
		var gaveUp time.Time
		time.AfterFunc(time.Minute, func() { gaveUp = time.Now(); cancel() })
		err = s.Put(ctx, "object", bytes.NewReader(make([]byte, 2*partBytes)), Replace)
		if waited := time.Since(gaveUp); !errors.Is(err, context.Canceled) || waited > 5*time.Second {
			t.Errorf("Put = %v, %v after it was given up", err, waited)
		}
	})
}
