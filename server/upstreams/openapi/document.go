// Package openapi converts Swagger 2.0 and OpenAPI 3.0 to 3.2 descriptions to the operations of a
// REST upstream. Call [Load] or [Parse], and then [Document.Convert], within [LimitMemory]: a
// description can need far more memory than its size. A node calls [ConvertIsolated] instead.
//
// libopenapi parses each file. The package reads the syntax trees and not the library's typed models,
// which fail as a whole if any reference is broken. A reference is followed only if a selected
// operation needs it, so a defect affects only the operations that use the defective part.
package openapi

import (
	"bytes"
	"context"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
)

// Limits of a description, including the files that it refers to.
const (
	MaxBytes = 64 << 20
	MaxFiles = 5000
	MaxTime  = time.Minute // callers apply it to their context
)

// A Document is a parsed description. It is not safe for concurrent use.
type Document struct {
	root      node
	loader    *loader
	swagger   bool // version 2.0
	modern    bool // version 3.1 or later, in which keywords next to $ref apply
	endpoints []*endpoint
	server    string // can be relative
}

var supportedVersion = regexp.MustCompile(`^3(\.[012](\..*)?)?$`)

// Parse reads a description that refers to no other files. ctx bounds all later use of the result.
func Parse(ctx context.Context, data []byte) (*Document, error) {
	return newLoader(ctx).document(new(url.URL), data)
}

func (l *loader) document(location *url.URL, data []byte) (*Document, error) {
	if head, _ := savedfile.Decode(data[:min(len(data), 4096)]); bytes.HasPrefix(bytes.TrimSpace(head), []byte("<")) {
		return nil, notOpenAPI("an HTML or XML page", "use the JSON or YAML file that the page displays, often /openapi.json or /swagger.json")
	}
	root, err := l.add(location, data)
	if l.exceeded != nil {
		return nil, l.exceeded
	}
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot read the description: %v", err)
	}
	if err := checkFormat(root); err != nil {
		return nil, err
	}
	version := root.get("openapi").text()
	d := &Document{root: root, loader: l, swagger: version == "", modern: version >= "3.1"}
	if err := d.findEndpoints(); err != nil {
		return nil, err
	}
	d.findServer()
	return d, nil
}

func checkFormat(root node) error {
	const convert = "convert it to OpenAPI 3 first"
	openAPI, swagger := root.get("openapi").text(), root.get("swagger").text()
	switch info := root.get("info"); {
	case supportedVersion.MatchString(openAPI), openAPI == "" && (swagger == "2" || strings.HasPrefix(swagger, "2.0")):
		return nil
	case openAPI != "":
		return notOpenAPI("OpenAPI "+label(openAPI), "use a version from 3.0 to 3.2")
	case swagger != "" || root.has("swaggerVersion"):
		return notOpenAPI("Swagger "+label(swagger+root.get("swaggerVersion").text()), convert)
	case info.has("_postman_id"), strings.Contains(info.get("schema").text(), "postman"), root.get("collection").has("item"):
		return notOpenAPI("a Postman collection", convert)
	case root.has("discoveryVersion"):
		return notOpenAPI("a Google Discovery document", convert)
	case root.has("asyncapi"):
		return notOpenAPI("an AsyncAPI document", "only HTTP requests can become tools")
	}
	return notOpenAPI("a file without an openapi or swagger field", "if the description has several files, use its main file")
}

func notOpenAPI(found, hint string) error {
	return fault.New(fault.Invalid, "cannot read the description: expected Swagger 2.0 or OpenAPI 3.0 to 3.2, found %s", found).WithHint("%s", hint)
}
