class Mcpraft < Formula
  desc "Highly available gateway and registry for MCP servers"
  homepage "https://github.com/mcpraft/mcpraft"
  version "@VERSION@"
  license "Apache-2.0"

  # @DOWNLOADS@

  def install
    bin.install "mcpraft", "mcpraft-pkcs11"
    man1.install Dir["man/*"]
    bash_completion.install "completions/mcpraft.bash" => "mcpraft"
    zsh_completion.install "completions/mcpraft.zsh" => "_mcpraft"
    fish_completion.install "completions/mcpraft.fish"
    pkgshare.install "samples"
  end

  test do
    assert_match version.to_s, shell_output("#{bin}/mcpraft version")
  end
end
