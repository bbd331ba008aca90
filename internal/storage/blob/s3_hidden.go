package blob

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// hiddenTimeout limits a listing of versions, which only explains another error.
const hiddenTimeout = time.Minute

// Hidden yields the names below prefix whose latest version is a delete marker, in bytewise order. It stops
// at the first error, because the server can lack versions, or the caller the permission to list them.
func (s *S3) Hidden(ctx context.Context, prefix string) iter.Seq[string] {
	return func(yield func(string) bool) {
		ctx, cancel := context.WithTimeout(ctx, hiddenTimeout)
		defer cancel()
		for v := range s.core.Client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, WithVersions: true}) {
			if v.Err != nil || v.IsDeleteMarker && v.IsLatest && !yield(strings.TrimPrefix(v.Key, s.prefix)) {
				return
			}
		}
	}
}

// UnhideCommand returns a shell command that removes the delete markers below prefix, and no data.
func (s *S3) UnhideCommand(prefix string) string {
	bucket := s.bucketFlags()
	return fmt.Sprintf(`aws s3api list-object-versions %s --prefix %s --query 'DeleteMarkers[].[Key,VersionId]' --output text | `+
		`while read -r key version; do [ -z "$version" ] || aws s3api delete-object %[1]s --key "$key" --version-id="$version"; done`, bucket, shell.Quote(s.prefix+prefix))
}
