state:
  dir: state.d
  role: Platform Team
  adopt: always
  secrets_dir: /var/lib
