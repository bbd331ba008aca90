# These operations have the form that 1514de36 stores. The script sets the URL.
kind: upstream
name: stored
spec:
  url: https://stored.invalid
  disabled: true
  operations:
    - name: project
      request: GET /projects/{id}
      arguments:
        id: {in: path, schema: {type: string, description: The URL-encoded path}}
    - name: search
      request: GET /search
      arguments:
        depth: {in: query, schema: {type: integer, enum: [1, 2]}} # Gemini rejects this enum
