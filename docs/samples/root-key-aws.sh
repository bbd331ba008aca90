#!/bin/bash
# Uses a symmetric AWS KMS key as a root key. Tested against a mock of aws, not against AWS.
#
#   keys: {root: {aws: {program: {command: [/usr/local/bin/root-key-aws.sh], key: alias/mcpraft}}}}
#
# The region and credentials come from the node's environment. The credentials need kms:Encrypt
# and kms:Decrypt.
set -euo pipefail
read -r request
field() { [[ $request =~ \"$1\":\"([^\"]*)\" ]] && printf %s "${BASH_REMATCH[1]}"; }
op=$(field op) key=$(field key)

# Pass the secret only through pipes, because other users can see command lines.
kms() { field data | base64 -d | aws kms "$1" "$2" fileb:///dev/stdin --query "$3" --output text "${@:4}"; }
# Only encrypt names the key. The ciphertext names the key that decrypts it, also after the alias moves.
case $op in
wrap) data=$(kms encrypt --plaintext CiphertextBlob --key-id "$key") ;;
unwrap) data=$(kms decrypt --ciphertext-blob Plaintext) ;;
*) echo "invalid op $op: must be wrap or unwrap" >&2; exit 2 ;;
esac
printf '{"data":"%s"}\n' "$data"
