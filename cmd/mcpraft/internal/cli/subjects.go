package cli

import (
	"encoding/csv"
	"errors"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// SubjectsVar defines a repeatable flag for comma-separated subjects. A comma can also be part of a name, as in
// an LDAP group.
func SubjectsVar(f *pflag.FlagSet, to *[]string, name, usage string) {
	f.Var(subjectsValue{to}, name, usage)
}

type subjectsValue struct{ list *[]string }

var (
	subjectStart = regexp.MustCompile(`^\s*(?:(?:user|email|group|client|issuer):|token/|anyone\s*$|[^\s=@]+@[^\s=@]+\s*$)`)

	// namePart matches what follows a comma in "CN=Sales,OU=Groups".
	namePart = regexp.MustCompile(`^ *[\w.-]+=`)
)

// SubjectsType is the type of the flags that SubjectsVar defines.
const SubjectsType = "stringSubjects"

// SplitSubjects returns the subjects in one value of such a flag.
func SplitSubjects(text string) ([]string, error) {
	if text == "" {
		return nil, nil
	}
	if strings.ContainsAny(strings.TrimSpace(text), "\r\n") {
		return nil, errors.New("has several lines; separate the subjects with commas, or repeat the flag")
	}
	reader := csv.NewReader(strings.NewReader(text))
	reader.LazyQuotes = true
	parts, err := reader.Read()
	if err != nil {
		return nil, err
	}
	var subjects []string
	for i, part := range parts {
		switch last := len(subjects) - 1; {
		case i == 0 || strings.TrimSpace(part) == "" || subjectStart.MatchString(part) || !strings.Contains(subjects[last], "#"):
			subjects = append(subjects, part)
		case namePart.MatchString(part), strings.HasSuffix(subjects[last], `\`): // LDAP escapes a comma
			subjects[last] += "," + part
		default:
			return nil, errors.New(`write each subject in full, as in group:corp#a,group:corp#b; if the comma is part of a name, put the subject in double quotes: '"group:corp#a,b"'`)
		}
	}
	return Map(subjects, strings.TrimSpace), nil
}

func (v subjectsValue) Set(text string) error {
	subjects, err := SplitSubjects(text)
	*v.list = append(*v.list, subjects...)
	return err
}

func (v subjectsValue) String() string { return strings.Join(*v.list, ",") }

func (subjectsValue) Type() string { return SubjectsType }

// Append, Replace and GetSlice implement pflag.SliceValue, which marks the flag as repeatable.
func (v subjectsValue) Append(text string) error { return v.Set(text) }

func (v subjectsValue) Replace(list []string) error {
	*v.list = list
	return nil
}

func (v subjectsValue) GetSlice() []string { return *v.list }
