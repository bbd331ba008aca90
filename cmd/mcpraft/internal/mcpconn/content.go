package mcpconn

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A content is one item in a tool, resource or prompt result: text, binary data or a link.
type content struct {
	Type     string   `json:"type"`
	Text     *string  `json:"text"`
	Data     string   `json:"data"` // base64, like Blob
	Blob     string   `json:"blob"`
	MimeType string   `json:"mimeType"`
	URI      string   `json:"uri"`
	Resource *content `json:"resource"`
}

// ParseContents parses the contents of a result, which may be an array or a single item.
func ParseContents(raw []byte) ([]content, error) {
	var list []content
	if len(raw) == 0 { // the result has only structured content
		return nil, nil
	}
	if raw[0] == '{' {
		raw = fmt.Appendf(nil, "[%s]", raw)
	}
	if err := mcp.Unmarshal(raw, &list); err != nil {
		return nil, fault.New(fault.Integrity, "cannot parse the response content: %v", err).WithHint("use -o json to see the raw response")
	}
	for i, c := range list {
		if c.Resource != nil {
			list[i] = *c.Resource
			list[i].Type = c.Type
		}
		if list[i].Data == "" {
			list[i].Data = list[i].Blob
		}
	}
	return list, nil
}

func (c content) binary() bool { return c.Text == nil && c.Data != "" }

// name returns a human-readable label for c.
func (c content) name() string {
	return strings.TrimSpace(cli.FirstNonEmpty(c.URI, c.Type) + " " + c.MimeType)
}

// bytes returns the decoded data of c.
func (c content) bytes() ([]byte, error) {
	if c.Text != nil {
		return []byte(*c.Text), nil
	}
	plain := strings.NewReplacer("-", "+", "_", "/", "=", "", "\n", "", "\r", "").Replace(c.Data)
	data, err := base64.RawStdEncoding.DecodeString(plain)
	if err != nil {
		return nil, fault.New(fault.Integrity, "the data of [%s] is not valid base64: %v", c.name(), err).WithHint("use -o json to see the raw response")
	}
	return data, nil
}

// JoinText concatenates the text items of a result unchanged, starting each on a new line.
func JoinText(contents []content) string {
	var b strings.Builder
	for _, c := range contents {
		said := ""
		switch {
		case c.Text != nil:
			said = *c.Text
		case c.Data == "" && c.URI != "":
			said = fmt.Sprintf("[%s %s]", cli.FirstNonEmpty(c.Type, "resource"), c.URI)
		}
		if said != "" && b.Len() > 0 && !strings.HasSuffix(b.String(), "\n") {
			b.WriteByte('\n')
		}
		b.WriteString(said)
	}
	return b.String()
}

// ShowContents prints the contents of a result. In exact output mode it writes the raw text, or the
// raw data if the only item is binary. Other binary items are summarized, with keep explaining how
// to save them.
func ShowContents(a *cli.App, p *cli.Page, contents []content, keep string) error {
	if p.Exact && len(contents) == 1 && contents[0].binary() {
		data, err := contents[0].bytes()
		if err != nil {
			return err
		}
		_, err = p.W.Write(data)
		return err
	}
	if said := JoinText(contents); said != "" {
		p.Text(said)
		a.MidLine = p.Exact && !strings.HasSuffix(said, "\n")
	}
	for _, c := range contents {
		if !c.binary() {
			continue
		}
		told := fmt.Sprintf("[%s, %s: %s]", c.name(), cli.FormatSize(int64(base64.RawStdEncoding.DecodedLen(len(strings.TrimRight(c.Data, "="))))), keep)
		if p.Exact {
			a.Note("%s", told)
		} else {
			p.Line("%s", told)
		}
	}
	return nil
}

// An OutFile is the file that receives a result instead of standard output. The zero value means no
// file.
type OutFile struct{ path string }

// Add registers the --out flag on cmd.
func (o *OutFile) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.path, "out", "", "write the result to this `FILE`, decoding images and other binary data")
}

// Check verifies that the file is writable. Call it before making a request whose result would
// otherwise be lost.
func (o OutFile) Check() error {
	info, err := os.Lstat(o.path)
	if o.path == "" || err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		return nil // a pipe must not be opened twice
	}
	if o.path == "-" {
		return fault.New(fault.Invalid, "invalid --out: must be a file name").WithHint("omit --out to write the result to standard output")
	}
	f, openErr := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE, 0o666)
	if openErr != nil {
		return fault.New(fault.Invalid, "cannot write the result: %v", openErr).WithHint("no request was sent; set --out to a file in an existing directory")
	}
	openErr = f.Close()
	if errors.Is(err, fs.ErrNotExist) {
		openErr = errors.Join(openErr, os.Remove(o.path))
	}
	return openErr
}

// write saves each binary item to a separate file, or the text if there are no binary items. It
// returns the items that remain to be shown.
func (o OutFile) write(a *cli.App, contents []content) (left []content, err error) {
	n := 0
	for _, c := range contents {
		if !c.binary() {
			left = append(left, c)
			continue
		}
		data, err := c.bytes()
		if err != nil {
			return nil, err
		}
		n++
		if err := o.put(a, n, data); err != nil {
			return nil, err
		}
	}
	if n > 0 {
		return left, nil
	}
	return nil, o.put(a, 1, []byte(JoinText(contents)))
}

// put writes the nth file: shot.png, shot-2.png, …
func (o OutFile) put(a *cli.App, n int, data []byte) error {
	path := o.path
	if n > 1 {
		ext := filepath.Ext(path)
		path = fmt.Sprintf("%s-%d%s", strings.TrimSuffix(path, ext), n, ext)
	}
	if err := os.WriteFile(path, data, 0o666); err != nil {
		return fmt.Errorf("cannot write the result: %w", err)
	}
	a.Note("wrote %s to %s", cli.FormatSize(int64(len(data))), path)
	return nil
}

// ShowResult prints a result or writes it to a file. If the result has no contents, it uses the
// structured content.
func ShowResult(a *cli.App, result []byte, member string, to OutFile) error {
	if a.Flags.Output != cli.FormatTable && to.path == "" {
		return a.Show(PlainJSON(result), nil)
	}
	if a.Flags.Output != cli.FormatTable {
		text, err := a.Encode(PlainJSON(result))
		if err != nil {
			return err
		}
		return to.put(a, 1, text)
	}
	contents, err := ParseContents(mcp.Field(result, member))
	if err != nil {
		return err
	}
	structured := mcp.Field(result, "structuredContent")
	if structured != nil && string(structured) != "null" && !hasContent(contents) {
		text, err := cli.EncodeJSON(PlainJSON(structured))
		if err != nil {
			return err
		}
		contents = []content{{Type: "text", Text: new(string(text))}}
	}
	if to.path != "" {
		if contents, err = to.write(a, contents); err != nil || len(contents) == 0 {
			return err
		}
	}
	var shown error
	err = a.Show(nil, func(p *cli.Page) { shown = ShowContents(a, p, contents, "save it with --out FILE") })
	return errors.Join(shown, err)
}

// hasContent reports whether any item in contents is non-empty.
func hasContent(contents []content) bool {
	for _, c := range contents {
		if c.Data != "" || c.URI != "" || c.Text != nil && *c.Text != "" {
			return true
		}
	}
	return false
}
