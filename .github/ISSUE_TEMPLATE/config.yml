contact_links:
  - name: Report a vulnerability
    url: https://github.com/mcpraft/mcpraft/security
    about: Report vulnerabilities in private, and not in an issue.
