#!/bin/bash
# A symmetric key of AWS KMS as a root key. Tested against a stand-in for aws, not against AWS.
#
#   keys: {root: {aws: {program: {command: [/usr/local/bin/root-key-aws.sh], key: alias/mcpraft}}}}
#
# The node's environment gives region and credentials, which need kms:Encrypt and kms:Decrypt.
set -euo pipefail
read -r request
field() { [[ $request =~ \"$1\":\"([^\"]*)\" ]] && printf %s "${BASH_REMATCH[1]}"; }
op=$(field op) key=$(field key)

# The secret goes through pipes only: other users can see command lines.
kms() { field data | base64 -d | aws kms "$1" --key-id "$key" "$2" fileb:///dev/stdin --query "$3" --output text; }
case $op in
wrap) data=$(kms encrypt --plaintext CiphertextBlob) ;;
unwrap) data=$(kms decrypt --ciphertext-blob Plaintext) ;;
*) echo "this program knows wrap and unwrap, not $op" >&2; exit 2 ;;
esac
printf '{"data":"%s"}\n' "$data"
