package oauth

import "slices"

// IsEntraTenant is like IsEntra, and also recognizes the issuer of version 1 tokens and the cloud in China.
func IsEntraTenant(issuer string) bool {
	return IsEntra(issuer) || slices.Contains([]string{"sts.windows.net", "sts.chinacloudapi.cn", "login.partner.microsoftonline.cn"}, hostOf(issuer))
}
