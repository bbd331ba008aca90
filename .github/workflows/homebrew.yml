# Copies the formula of a published release to the owner's Homebrew tap. The release workflow cannot
# do this, because the formula's URLs do not work while the release is a draft.
name: homebrew
on:
  release: {types: [released]} # excludes prereleases
permissions: {contents: read}
concurrency: homebrew

jobs:
  tap:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    env:
      TAG: ${{ github.event.release.tag_name }}
    steps:
      - name: Require the tap's token
        run: |
          if [ "$CONFIGURED" != true ]; then
            echo "::error::cannot update the tap: the secret HOMEBREW_TAP_TOKEN is not set; see docs/internals/checklists.md#homebrew-tap"
            exit 1
          fi
        env:
          CONFIGURED: ${{ secrets.HOMEBREW_TAP_TOKEN != '' }}
      - uses: actions/checkout@v5
        with:
          repository: ${{ github.repository_owner }}/homebrew-tap
          token: ${{ secrets.HOMEBREW_TAP_TOKEN }}
      - name: Publish the formula
        run: |
          latest=$(gh release view --json tagName --jq .tagName)
          if [ "$TAG" != "$latest" ]; then
            echo "::notice::the tap is unchanged, because the latest release is $latest"
            exit 0
          fi
          gh release download "$TAG" --pattern mcpraft.rb --dir Formula --clobber
          git add Formula/mcpraft.rb
          git config user.name 'github-actions[bot]'
          git config user.email '41898282+github-actions[bot]@users.noreply.github.com'
          git diff --cached --quiet || git commit -m "mcpraft $TAG"
          git push origin HEAD
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
