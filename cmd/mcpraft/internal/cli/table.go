package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A layout holds the user's choice of columns, sort order and headers for a list.
type layout struct {
	columns   []string // case-insensitive headers; nil means all
	sort      string   // column to sort by; a "-" prefix means descending
	noHeaders bool
	quiet     bool // only the first column, for use as command arguments

	widths map[int]int // by column; nil unless tables continue each other
}

// isList reports whether cmd is a list command, based on its name.
func isList(cmd *cobra.Command) bool {
	return cmd.Runnable() && slices.Contains([]string{"ls", "members", "find"}, cmd.Name())
}

// AddLayout adds the layout flags to every list command under cmd.
func (a *App) AddLayout(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		a.AddLayout(sub)
	}
	if !isList(cmd) {
		return
	}
	l, f := &a.Flags.layout, cmd.Flags()
	f.StringSliceVar(&l.columns, "columns", nil, "show only these comma-separated `COLUMNS`, in this order")
	f.StringVar(&l.sort, "sort", "", "sort by this `COLUMN`; use -COLUMN for descending order")
	f.BoolVar(&l.noHeaders, "no-headers", false, "omit the header row")
	f.BoolVarP(&l.quiet, "quiet", "q", false, "print only names, one per line")
}

// ContinueTables makes each table continue the previous table: the header is printed once, and
// columns never become narrower.
func (a *App) ContinueTables() { a.Flags.layout.widths = make(map[int]int) }

// Sorts reports whether the user has chosen an order, which applies to one table at a time.
func (a *App) Sorts() bool { return a.Flags.layout.sort != "" }

// pad widens the cells of rows to the widest cell of their column so far.
func (l *layout) pad(header []string, rows [][]string) {
	for _, row := range append([][]string{header}, rows...) {
		for i := range len(row) - 1 {
			l.widths[i] = max(l.widths[i], utf8.RuneCountInString(row[i]))
		}
	}
	for _, row := range rows {
		for i := range len(row) - 1 {
			row[i] = fmt.Sprintf("%-*s", l.widths[i], cmp.Or(row[i], "-"))
		}
	}
}

// check rejects layout flags for formats other than table and CSV.
func (l *layout) check(f Format) error {
	if f.HasTables() || l.columns == nil && l.sort == "" && !l.noHeaders && !l.quiet {
		return nil
	}
	return fault.New(fault.Invalid, "--columns, --sort, --no-headers and --quiet apply only to tables, not to %s", f).
		WithHint("omit -o, or filter and sort with a tool such as jq")
}

// apply sorts the rows and selects the columns. The returned header is nil if it should be omitted.
func (l *layout) apply(header []string, rows [][]string) ([]string, [][]string, error) {
	if l.sort != "" {
		name, down := strings.CutPrefix(l.sort, "-")
		by, err := column(header, name)
		if err != nil {
			return nil, nil, err
		}
		rows = slices.Clone(rows)
		slices.SortStableFunc(rows, func(a, b []string) int {
			if down {
				a, b = b, a
			}
			return compareCells(cell(a, by), cell(b, by))
		})
	}
	wanted := l.columns
	if wanted == nil && l.quiet {
		wanted = header[:1]
	}
	if wanted != nil {
		chosen := make([]int, len(wanted))
		for i, name := range wanted {
			var err error
			if chosen[i], err = column(header, name); err != nil {
				return nil, nil, err
			}
		}
		header, rows = choose(chosen, header, rows)
	}
	if l.noHeaders || l.quiet {
		header = nil
	}
	return header, rows, nil
}

func choose(columns []int, header []string, rows [][]string) ([]string, [][]string) {
	pick := func(row []string) []string {
		picked := make([]string, len(columns))
		for i, c := range columns {
			picked[i] = cell(row, c)
		}
		return picked
	}
	picked := make([][]string, len(rows))
	for i, row := range rows {
		picked[i] = pick(row)
	}
	return pick(header), picked
}

// column returns the index of the named column.
func column(header []string, name string) (int, error) {
	i := slices.IndexFunc(header, func(h string) bool { return strings.EqualFold(h, name) })
	if i < 0 {
		return 0, fault.New(fault.Invalid, "unknown column %q", name).
			WithHint("use one of these columns: %s", strings.ToLower(strings.Join(header, ", ")))
	}
	return i, nil
}

func cell(row []string, i int) string {
	if i < len(row) {
		return row[i]
	}
	return ""
}

// units maps the age and size suffixes in tables to their multipliers.
var units = map[string]float64{
	"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400,
	"B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

// compareCells orders numbers, ages and sizes by magnitude, followed by other cells in string
// order.
func compareCells(a, b string) int {
	x, xOK := magnitude(a)
	y, yOK := magnitude(b)
	switch {
	case xOK && yOK:
		return cmp.Compare(x, y)
	case xOK:
		return -1
	case yOK:
		return 1
	default:
		return strings.Compare(a, b)
	}
}

func magnitude(s string) (float64, bool) {
	number := strings.TrimRight(s, "BKMGTismhd ")
	unit, known := units[strings.TrimSpace(s[len(number):])]
	v, err := strconv.ParseFloat(number, 64)
	return v * unit, known && err == nil
}

// Table writes rows under a header in the requested layout, with two spaces between columns. Short
// rows are padded, and empty cells are shown as "-".
func (p *Page) Table(header []string, rows [][]string) {
	width := len(header)
	if p.layout != nil {
		var err error
		if header, rows, err = p.layout.apply(header, rows); err != nil {
			p.err = err
			return
		}
		if width = len(header); header == nil && len(rows) > 0 {
			width = len(rows[0])
		}
		if p.layout.widths != nil {
			if !p.CSV() {
				p.layout.pad(header, rows)
			}
			p.layout.noHeaders = true
		}
	}
	if p.CSV() {
		p.sheet.add(header, rows, width)
		return
	}
	if p.Width > 0 {
		rows = fit(header, rows, p.Width)
	}
	w := tabwriter.NewWriter(p.W, 0, 0, 2, ' ', 0)
	if header != nil {
		writeRow(w, header, width)
	}
	for _, row := range rows {
		writeRow(w, row, width)
	}
	_ = w.Flush()
}

// minDescription is the minimum width of a truncated description.
const minDescription = 20

// fit truncates a final DESCRIPTION column so that each row fits on one terminal line. Other
// columns are never truncated, because users pass them to other commands.
func fit(header []string, rows [][]string, width int) [][]string {
	last := len(header) - 1
	if last < 0 || header[last] != "DESCRIPTION" {
		return rows
	}
	for i := range last {
		widest := len(header[i])
		for _, row := range rows {
			widest = max(widest, utf8.RuneCountInString(Escape(cell(row, i))))
		}
		width -= widest + 2
	}
	width = max(width, minDescription)
	fitted := make([][]string, len(rows))
	for i, row := range rows {
		fitted[i] = slices.Clone(row)
		if text := []rune(cell(row, last)); len(text) > width {
			fitted[i][last] = string(text[:width-1]) + "…"
		}
	}
	return fitted
}

func writeRow(w io.Writer, row []string, width int) {
	for i := range width {
		text := "-"
		if c := cell(row, i); c != "" {
			text = Escape(c)
		}
		if i > 0 {
			fmt.Fprint(w, "\t")
		}
		fmt.Fprint(w, text)
	}
	fmt.Fprint(w, "\n")
}
