package adminapi

import "testing"

func TestTimeAcceptsADate(t *testing.T) {
	for text, want := range map[string]string{
		"2027-03-04":                "2027-03-04T00:00:00Z",
		"2027-03-04 10:00:00Z":      "2027-03-04T10:00:00Z",
		"2027-03-04T10:00:00+02:00": "2027-03-04T08:00:00Z",
		"2027-03-04T10:00:00":       "",
		"2027-02-30":                "",
		"1970-01-01":                "", // would mean "never"
	} {
		var got Time
		if err := got.UnmarshalText([]byte(text)); (err == nil) != (want != "") || err == nil && got.String() != want {
			t.Errorf("%s: got %v, %v, want %q", text, got, err, want)
		}
	}
}
