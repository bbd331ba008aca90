package rest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"mime"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"path"
	"slices"
	"strings"
)

// OctetStream is the content type of a file whose format is unknown.
const OctetStream = "application/octet-stream"

func (b *builder) addMultipart(in *input, form []byte) error {
	pairs, types, err := b.formFields(in, form, verbatim)
	if err != nil {
		return err
	}
	var body bytes.Buffer
	w := multipart.NewWriter(&body) // its boundary is random, so a value cannot contain it
	for i, p := range pairs {
		if strings.ContainsAny(p.key, `"\;%`) { // parsers disagree on their escaping
			return fmt.Errorf(`the key %.80q must not contain " \ ; or %%`, p.key)
		}
		if in.isFilename(p.key) {
			continue
		}
		disposition, content := `form-data; name="`+p.key+`"`, []byte(p.value)
		if field := in.Encoding[p.key]; field.File {
			f, err := newFile(p, field, pairs)
			if err != nil {
				return fmt.Errorf("field %.80q: %w", p.key, err)
			}
			disposition, content, types[i] = disposition+`; filename="`+f.name+`"`, f.content, f.contentType
		}
		header := textproto.MIMEHeader{"Content-Disposition": {disposition}}
		if types[i] != "" {
			header.Set("Content-Type", types[i])
		}
		part, err := w.CreatePart(header)
		if err == nil {
			_, err = part.Write(content)
		}
		if err != nil {
			return err
		}
	}
	err = w.Close()
	b.Header.Set("Content-Type", w.FormDataContentType())
	b.Body = body.Bytes()
	return err
}

// isFilename reports whether a field of a form only holds the name of a file.
func (in *input) isFilename(key string) bool {
	for _, field := range in.Encoding {
		if field.Filename == key {
			return true
		}
	}
	return false
}

// A file is the content of a file part, with its headers.
type file struct {
	name, contentType string
	content           []byte
}

// newFile decodes a field of form. A file without a name gets an extension for its content, because many
// servers check it.
func newFile(p pair, field Field, form []pair) (f file, err error) {
	if f.content, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(p.value, "=\r\n")); err != nil {
		return f, fmt.Errorf("must be the file's content in base64: %w", err)
	}
	detected := mediaName(http.DetectContentType(f.content))
	f.name = "file." + cmp.Or(map[string]string{"text/plain": "txt", OctetStream: "bin"}[detected], path.Base(detected))
	if at := slices.IndexFunc(form, func(other pair) bool { return other.key == field.Filename }); at >= 0 {
		f.name = form[at].value
	}
	if strings.Trim(f.name, ". ") == "" || len(f.name) > maxKey || hasControl(f.name) || strings.ContainsAny(f.name, `"\/;`) {
		return f, fmt.Errorf(`the file's name must have 1 to %d bytes, and no " \ / ; or control characters`, maxKey)
	}
	if f.contentType = field.ContentType; f.contentType == "" || f.contentType == OctetStream {
		f.contentType = cmp.Or(mediaName(mime.TypeByExtension(path.Ext(f.name))), detected)
	}
	return f, nil
}
