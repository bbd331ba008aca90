package services

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/s3"
)

// A bucketVault is a bucket of a real S3 server; what locks it kills the server.
type bucketVault struct {
	server *s3.Server
	blob.S3Options
}

func (v bucketVault) Settings() []string {
	return []string{
		"backup.destination.type=s3", "backup.destination.s3.endpoint=" + v.Endpoint, "backup.destination.s3.region=" + v.Region,
		"backup.destination.s3.bucket=" + v.Bucket, "backup.destination.s3.prefix=" + v.Prefix, "backup.destination.s3.ca_file=" + v.CAFile,
		"backup.destination.s3.access_key_file=" + v.AccessKeyFile, "backup.destination.s3.secret_key_file=" + v.SecretKeyFile,
	}
}

func (v bucketVault) Block() { v.server.Kill() }

func (v bucketVault) Unblock() { v.server.Run() }

func TestALostClusterComesBackFromS3(t *testing.T) {
	t.Parallel()
	server := s3.Start(t, true)
	fixture.CheckRecovery(t, bucketVault{server, server.Bucket("vault")}, func(change time.Time) []string {
		return []string{"--to-time", change.Add(-time.Second).Format(time.RFC3339Nano)}
	})
}
