#!/bin/bash
# An RSA key of Azure Key Vault as a root key. Tested against a stand-in for az, not against Azure.
#
#   keys: {root: {azure: {program: {command: [/usr/local/bin/root-key-azure.sh], key: "https://VAULT.vault.azure.net/keys/NAME/VERSION"}}}}
#
# Name the version: a newer one does not open what this one has wrapped, and is another root key.
# The node's user is logged in to az, with the role Key Vault Crypto User on the key.
set -euo pipefail
read -r request
field() { [[ $request =~ \"$1\":\"([^\"]*)\" ]] && printf %s "${BASH_REMATCH[1]}"; }
op=$(field op) key=$(field key)

# The secret goes through pipes only: other users can see command lines.
kms() { field data | az keyvault key "$1" --id "$key" --algorithm RSA-OAEP-256 --data-type base64 --value @- --query result --output tsv --only-show-errors; }
case $op in
wrap) data=$(kms encrypt) ;;
unwrap) data=$(kms decrypt) ;;
*) echo "this program knows wrap and unwrap, not $op" >&2; exit 2 ;;
esac
printf '{"data":"%s"}\n' "$data"
