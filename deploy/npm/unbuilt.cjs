// What require() loads in an install from git whose prepare script did not run. See tools/npm_package.ts.
throw new Error(
  "drafty was installed from git without its prepare script (ignore-scripts, allowScripts or Bun); " +
    "allow the script and reinstall, or install the tarballs that `deno task package` builds in a clone",
);
