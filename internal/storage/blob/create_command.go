package blob

import "github.com/mcpraft/mcpraft/internal/text/shell"

// CreateCommand returns a shell command that stores an empty object, or renews its time. In a directory, the object's
// parent must exist. For another kind of store, it returns an instruction.
func CreateCommand(store Store, name string) string {
	switch s := store.(type) {
	case *Folder:
		return "touch " + shell.Quote(s.path(name))
	case *S3:
		return "aws s3api put-object " + s.bucketFlags() + " --key " + shell.Quote(s.prefix+name)
	}
	return "create the empty object " + name + " in " + store.String()
}

// bucketFlags returns the flags of the AWS CLI that select the bucket.
func (s *S3) bucketFlags() string {
	return "--endpoint-url " + shell.Quote(s.core.EndpointURL().String()) + " --bucket " + shell.Quote(s.bucket)
}
