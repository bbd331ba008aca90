package keyring

import "testing"

func FuzzRing(f *testing.F) {
	data, err := encodeRing(goldenRing())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add([]byte{ringVersion})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := decodeRing(data)
		if err != nil {
			return
		}
		again, err := encodeRing(r)
		if err != nil || string(again) != string(data) {
			t.Errorf("%x reads as %+v, which is written as %x (%v)", data, r, again, err)
		}
	})
}
