version: 1
encryption:
  mode: off
  algorithm: aes_cbc
  key_length: 128
  iv_length: 128
