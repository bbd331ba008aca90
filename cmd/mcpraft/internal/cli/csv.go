package cli

import (
	"encoding/csv"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const csvAnnotation = "csv"

// AllowCSV lets cmd accept -o csv. Its result must be one Page.Table, even without rows.
func AllowCSV(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = make(map[string]string)
	}
	cmd.Annotations[csvAnnotation] = "true"
}

// CheckFormat returns an error if cmd does not support the requested output format.
func (a *App) CheckFormat(cmd *cobra.Command) error {
	if a.Flags.Output != FormatCSV || cmd.Annotations[csvAnnotation] != "" {
		return nil
	}
	return fault.New(fault.Invalid, "%s does not support -o csv", cmd.CommandPath()).WithHint("use -o json")
}

// CSV reports whether the table of p is written as CSV. Its cells should then be exact values, such as
// IDs and numbers without units. All other text of p goes to standard error.
func (p *Page) CSV() bool { return p.csv != nil }

// writeCSV writes a table as specified by RFC 4180. header can be nil.
func writeCSV(w io.Writer, header []string, rows [][]string, width int) error {
	if header != nil {
		rows = append([][]string{header}, rows...)
	}
	out := csv.NewWriter(w)
	out.UseCRLF = true
	cells := make([]string, width)
	for _, row := range rows {
		for i := range cells {
			cells[i] = csvCell(cell(row, i))
		}
		if err := out.Write(cells); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}

// csvCell escapes control characters, and puts an apostrophe before text that a spreadsheet would
// evaluate. That includes text after a semicolon, which separates cells in many locales.
func csvCell(text string) string {
	parts := strings.Split(Escape(text), ";")
	for i, part := range parts {
		if strings.IndexAny(strings.TrimLeft(part, ` "`), "=+-@＝＋－＠") == 0 {
			parts[i] = "'" + part
		}
	}
	return strings.Join(parts, ";")
}
