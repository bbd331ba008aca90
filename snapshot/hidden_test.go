package snapshot

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
)

func TestBackupsBehindDeleteMarkersAreReported(t *testing.T) {
	cluster, key := record.ID{1}, filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		wanted         record.ID
		latest, denied bool
		hidden         bool
	}{
		"any cluster":           {latest: true, hidden: true},
		"this cluster":          {wanted: cluster, latest: true, hidden: true},
		"another cluster":       {wanted: record.ID{2}, latest: true},
		"an overwritten marker": {},
		"no permission":         {latest: true, denied: true},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !r.URL.Query().Has("versions"):
				fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
			case c.denied:
				w.WriteHeader(http.StatusForbidden)
			default:
				fmt.Fprintf(w, "<ListVersionsResult><DeleteMarker><Key>prod/v1/%s/x</Key><IsLatest>%t</IsLatest></DeleteMarker></ListVersionsResult>", cluster, c.latest)
			}
		}))
		t.Cleanup(server.Close)
		bucket, err := blob.OpenS3(blob.S3Options{Endpoint: server.URL, Bucket: "locked", Prefix: "prod", AccessKeyFile: key, SecretKeyFile: key})
		if err != nil {
			t.Fatal(err)
		}
		err = Backups{Store: bucket, Cluster: c.wanted}.CheckHidden(t.Context())
		if (err != nil) != c.hidden || c.hidden && !strings.Contains(fault.As(err).Hint, "--bucket locked --prefix prod/v1/"+cluster.String()+"/ ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
