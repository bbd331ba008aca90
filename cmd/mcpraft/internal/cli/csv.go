package cli

import (
	"bytes"
	"encoding/csv"
	"os"
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A sheet collects the CSV form of a Page: its tables, separated by empty lines, or else its fields.
type sheet struct {
	tables bytes.Buffer
	fields [][2]string
	found  bool // the page has a table, which can be empty
}

// CSV reports whether the tables of p are written as CSV. Their cells should then be exact values, such
// as IDs and numbers without units. All other text of p goes to standard error.
func (p *Page) CSV() bool { return p.sheet != nil }

// Age formats a past time for a cell: as an age or, in CSV, which is read later, as a time.
func (p *Page) Age(t adminapi.Time) string {
	if p.CSV() && t != 0 {
		return FormatTime(t)
	}
	return FormatAge(t)
}

// Expiry is like Age for an expiration time.
func (p *Page) Expiry(t adminapi.Time) string {
	if p.CSV() {
		return FormatTime(t)
	}
	return FormatExpiry(t)
}

// add appends a table as specified by RFC 4180. header can be nil.
func (s *sheet) add(header []string, rows [][]string, width int) {
	if header != nil {
		rows = append([][]string{header}, rows...)
	}
	if s.found {
		s.tables.WriteString("\r\n")
	}
	s.found = true
	out := csv.NewWriter(&s.tables)
	out.UseCRLF = true
	cells := make([]string, width)
	for _, row := range rows {
		for i := range cells {
			cells[i] = csvCell(cell(row, i))
		}
		_ = out.Write(cells) // to a buffer
	}
	out.Flush()
}

func (s *sheet) addFields(pairs [][2]string) {
	for _, pair := range pairs {
		if pair[0] == "" && len(s.fields) > 0 {
			pair[0] = s.fields[len(s.fields)-1][0]
		}
		s.fields = append(s.fields, pair)
	}
}

// bytesFor returns the text to write to out. At the start of a file, it has the byte order mark without
// which Excel does not read UTF-8. A program that reads from a pipe gets no mark.
func (s *sheet) bytesFor(out any) []byte {
	if !s.found && len(s.fields) > 0 {
		s.add([]string{"FIELD", "VALUE"}, Map(s.fields, func(pair [2]string) []string { return pair[:] }), 2)
	}
	if f, ok := out.(*os.File); ok && s.tables.Len() > 0 {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() == 0 {
			return append([]byte("\ufeff"), s.tables.Bytes()...)
		}
	}
	return s.tables.Bytes()
}

// lossyNumber matches an ID that a spreadsheet would change by reading it as a number.
var lossyNumber = regexp.MustCompile(`^(0\d+|\d{16,}|\d+[eE]\d+)$`)

// csvCell escapes control characters, and puts an apostrophe before text that a spreadsheet would
// evaluate or change. That includes text after a semicolon, which separates cells in many locales.
func csvCell(text string) string {
	if lossyNumber.MatchString(text) {
		return "'" + text
	}
	parts := strings.Split(Escape(text), ";")
	for i, part := range parts {
		if part != "-" && strings.IndexAny(strings.TrimLeft(part, ` "`), "=+-@＝＋－＠") == 0 {
			parts[i] = "'" + part
		}
	}
	return strings.Join(parts, ";")
}
