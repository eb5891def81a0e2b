// Like unbuilt.cjs, for import. A thrown error would come too late: the importer's names are checked first.
// A specifier that cannot be resolved fails even earlier, and every runtime and bundler prints it.
import "drafty was installed from git without its prepare script (ignore-scripts, allowScripts or Bun); allow the script and reinstall, or install the tarballs that `deno task package` builds in a clone";
