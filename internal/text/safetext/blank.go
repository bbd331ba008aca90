package safetext

import "unicode"

// Blank reports whether r is not white space, but is displayed as nothing or as a blank.
func Blank(r rune) bool {
	switch r {
	case 0x2800, 0xFFFC, 0x13441, 0x13442, 0x16FE4, 0x1D159: // blank, although Unicode does not list them as ignorable
		return true
	}
	return !unicode.IsSpace(r) && (!unicode.IsGraphic(r) || unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point))
}
