package config

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/awsauth"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
)

// Values of the path tag, which every setting that names a file or directory must have. The tag
// determines what a sandboxed program can do with the path.
const (
	pathSecret    = "secret"    // nothing
	pathPublic    = "public"    // read it; other programs may need it too, like a CA bundle
	pathVariables = "variables" // as pathSecret, for items of the form KEY=/path
	pathProgram   = "program"   // whatever its policy allows; the node does not use the path
)

// protectedPaths adds the paths that the node uses to p.
func (l *Loaded) protectedPaths(fromFile map[string]Command, p confine.Protected) confine.Protected {
	p.Secret = slices.Concat(p.Secret, l.files, l.otelFiles(true))
	p.ReadOnly = slices.Concat(p.ReadOnly, l.otelFiles(false))
	addTaggedPaths(&p, reflect.ValueOf(l.Config), "")
	addTaggedPaths(&p, reflect.ValueOf(fromFile), "")
	if l.Config.usesAWSCredentials() {
		p.Secret = append(p.Secret, awsauth.CredentialFiles()...)
	}
	// The Kubernetes volume with the peer key also holds the keys of the other nodes.
	if key := l.Config.TLS.Profiles[l.Config.Listen.Peer.TLS].KeyFile; key != "" {
		if _, err := os.Lstat(filepath.Join(filepath.Dir(key), "..data")); err == nil {
			p.Secret = append(p.Secret, filepath.Dir(key))
		}
	}
	return confine.Protected{Secret: absolutePaths(p.Secret), ReadOnly: absolutePaths(p.ReadOnly)}
}

// addTaggedPaths adds the paths in v to p. tag is the path tag of the field that holds v.
func addTaggedPaths(p *confine.Protected, v reflect.Value, tag string) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			addTaggedPaths(p, value, field.Tag.Get("path"))
		}
	case reflect.Map, reflect.Slice:
		for _, item := range v.Seq2() {
			addTaggedPaths(p, item, tag)
		}
	case reflect.String:
		switch path := v.String(); tag {
		case pathSecret:
			p.Secret = append(p.Secret, path)
		case pathVariables:
			_, path, _ = strings.Cut(path, "=")
			p.Secret = append(p.Secret, path)
		case pathPublic:
			if filepath.IsAbs(path) { // the arguments of a program need not be paths
				p.ReadOnly = append(p.ReadOnly, path)
			}
		}
	}
}

// otelFiles returns the secret or the public files that OTEL_* variables name.
func (l *Loaded) otelFiles(secret bool) (paths []string) {
	for name, path := range l.otel {
		if secret && strings.HasSuffix(name, "_CLIENT_KEY") || !secret && strings.HasSuffix(name, "_CERTIFICATE") {
			paths = append(paths, path)
		}
	}
	return paths
}

// usesAWSCredentials reports whether any bucket or upstream secret gets its credentials as the AWS tools do.
func (c *Config) usesAWSCredentials() bool {
	uses := c.Backup.Destination.Type == "s3" && c.Backup.Destination.S3.AccessKeyFile == ""
	for _, sink := range c.Audit.Sinks {
		uses = uses || sink.Type == "s3" && sink.S3.AccessKeyFile == ""
	}
	for _, s := range c.Upstreams.Secrets {
		uses = uses || s.signs() && s.AWS.AccessKeyFile == ""
	}
	return uses
}

// absolutePaths returns the nonempty paths, resolved against the working directory and sorted. It
// does not clean them, because a .. after a symbolic link cannot be removed.
func absolutePaths(paths []string) []string {
	dir, _ := os.Getwd()
	paths = slices.DeleteFunc(paths, func(path string) bool { return path == "" })
	for i, path := range paths {
		if !filepath.IsAbs(path) {
			paths[i] = dir + "/" + path
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
