package notation

import (
	"fmt"
	"regexp"
	"strconv"
)

var decimal = regexp.MustCompile(`^[-+]?(0|[1-9][0-9]*)$`)

// CheckInt returns an error unless text is an integer in plain decimal digits. Other notations are
// ambiguous: some programs read 010 as 8 and others as 10.
func CheckInt(text string) error {
	if !decimal.MatchString(text) {
		return fmt.Errorf("%.40q is not a decimal integer without leading zeros", text)
	}
	return nil
}

// ParseInt parses an integer in the syntax that [CheckInt] accepts.
func ParseInt(text string) (int64, error) {
	if err := CheckInt(text); err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%.40s is out of range", text)
	}
	return n, nil
}
