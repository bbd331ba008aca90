auth:
  sign_in:
    admin_urls: [admin.example.org]
    clients:
      cli: {client_id: mcpraft-cli, redirect_uris: ["http://127.0.0.1/callback"]}
      chat: {redirect_uris: ["http://chat.example.org/callback"]}
      copy: {client_id: chat, redirect_uris: ["https://chat.example.org/callback"]}
      editor: {client_id: "https://editor.example.org/client.json", client_secret_file: secret}
      empty: {name: Empty}
