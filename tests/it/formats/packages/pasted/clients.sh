# shellcheck shell=bash disable=SC1091,SC2088,SC2094
# Publishes and fetches with each client, only by the commands that the console offers at a URL.
# Usage: clients.sh URL CLIENT...
set -e
. ./env
core=$1 scripts=$(dirname "$0")
secret=$(gossamer access-token create pasted --repositories '**' --rights pull,push,delete,configure)
reader=$(gossamer access-token create reader --repositories 'artifacts/yum/team/**' --rights pull)
export CURL_CA_BUNDLE=$HOME/ca.crt

api() { curl -sS --fail-with-body -u "token:$secret" "$core/api/v1/$1"; }
session=$(api session)
is_visitor() { test -n "${ANONYMOUS:-}"; }
if is_visitor; then session=$(curl -sS --fail-with-body "$core/api/v1/session"); else export GOSSAMER_TOKEN=$secret; fi

# Opens the page of a repository. It needs a tag to have one, so it gets an empty index.
open() {
  repository=$1
  local type=application/vnd.oci.image.index.v1+json stored=$1
  [[ $1 != artifacts/* ]] || stored=$1/seed
  curl -sS --fail-with-body -u "token:$secret" -X PUT -H "Content-Type: $type" "$core/v2/$stored/manifests/seed" \
    -d "{\"schemaVersion\": 2, \"mediaType\": \"$type\", \"manifests\": []}"
  page=$(api "content/repository?repository=$1")
}

# The names that the page lists, with a further query.
listed() { api "content/entries?repository=$repository&$1" | jq -r '[.entries[].name] | sort | join(" ")'; }

# The only version of the only package, as a subject.
version() {
  api "content/entries?repository=$repository&view=packages" | jq -c '.entries[] | {package: .name, version}'
}

# paste GROUP SUBJECT [WORD=VALUE...] runs a group of commands in this shell, with the words in capitals replaced. Of a
# set-up it takes `gossamer setup` with $FLAGS, or with $BY_HAND all the rest. Commands that ask get $ANSWERS.
paste() {
  node --no-warnings "$scripts/render.mjs" "$core" "$1" "$session" "$page" "$2" >~/commands
  test -s ~/commands || { is_visitor && test "$1" = setup; }
  while IFS= read -rd '' -u 3 title && IFS= read -rd '' -u 3 file && IFS= read -rd '' -u 3 text; do
    if [[ $text = 'gossamer setup '* ]]; then
      test -z "$BY_HAND" || continue
      text+=" $FLAGS"
    elif [ -z "$BY_HAND" ] && grep -qz '^gossamer setup ' ~/commands; then
      continue
    fi
    for pair in "${@:3}" "YOUR_TOKEN=$secret" "/etc/yum.repos.d=$HOME/repos"; do
      printf -v quoted %q "${pair#*=}"
      text=${text//"${pair%%=*}"/"$quoted"} file=${file//"${pair%%=*}"/"${pair#*=}"}
    done
    printf '%s$ %s\n' "$file" "$text"
    echo "$title" >>~/titles
    case $file:$text in
      :*' login '*--username*) echo a-long-password | script -qec "$text" /dev/null ;; # it asks on a terminal
      :*'repo add '*'--username token') eval "$text --password-stdin" <<<"$secret" ;;
      :*' -u token '*) eval "${text/-u token/-u token:$secret}" ;;
      :*) eval "$text" ;;
      *) if [ "$1" = use ]; then echo "$text" >"for-$file"; else append "${file/#\~/$HOME}" "$text"; fi ;;
    esac || exit 1
  done 3<~/commands <<<"$ANSWERS"
}

append() { mkdir -p "$(dirname "$1")" && echo "$2" >>"$1"; }

# by_hand 'FILE...' [WORD=VALUE...] replaces what `gossamer setup` has written with the page's lines.
by_hand() {
  eval "rm -f $1"
  BY_HAND=1 paste setup {} "${@:2}"
}

# refuses CAUSE GROUP SUBJECT [WORD=VALUE...]
refuses() {
  if (paste "${@:2}") 2>~/refusal; then exit 1; fi
  cat ~/refusal
  grep -q "$1" ~/refusal
}

# What the format says of the only version.
about() {
  local query
  query=$(version | head -n 1 | jq -r '@uri "package=\(.package)&version=\(.version)"')
  curl -sS --fail-with-body -u "token:$secret" "$core/${repository%/*}/api/v1/repository/about?repository=$repository&$query" |
    jq -ne "input.about | debug | $1"
}

# The facts on the page of the only file in a repository of the registry.
facts() {
  local tag
  tag=$(api "content/entries?repository=$repository&view=files" | jq -r '.entries[0].tag')
  api "content/artifact?stored=$1&tag=$tag" | jq '.content.facts | debug'
}

with_static() {
  name="-it's \$a [b] #1 ü?.txt"
  echo hello >"./$name"
  open artifacts/static/team/docs
  GOSSAMER_TOKEN=an-expired-token refuses 401 setup {}
  paste setup {}
  paste publish {} "FILE=./$name"
  rm "./$name"
  paste use "$(jq -n --arg name "./$(listed view=files)" '{name: $name[2:]}')"
  echo mine >index.html
  by_hand ~/.netrc
  paste publish {} FILE=index.html
  paste use {}
  cmp index.html artifacts/static/team/docs/file/index.html
  test "$(find artifacts -type f | wc -l)" = 2
  grep hello "./$name"
  grep -r hello artifacts/static
}

with_mirror() {
  mkdir ~/www/docs
  echo hello >~/www/docs/README
  GOSSAMER_TOKEN=$secret gossamer repo set mirror/team --upstream https://mirror.example.org/
  GOSSAMER_TOKEN=$secret gossamer mirror sync team
  open artifacts/mirror/team
  paste setup {}
  paste use '{"name": "docs/README"}'
  by_hand ~/.netrc
  paste use {}
  cmp README artifacts/mirror/web/v1/team/docs/README
  test "$(find artifacts -type f)" = artifacts/mirror/web/v1/team/docs/README
}

with_yum() {
  mkdir ~/repos
  sed -i "s|reposdir=/dev/null|reposdir=$HOME/repos --setopt=sslcacert=$HOME/ca.crt -y|" ~/bin/dnf
  open artifacts/yum/unsigned
  FLAGS='--directory ~/repos'
  refuses 'no metadata' setup {}
  gossamer push yum --repo unsigned ~/hello-*.rpm
  refuses 'or add --no-gpg-verify' setup {}
  FLAGS+=' --no-gpg-verify' paste setup {} >said
  test "$(grep -c 'NOT be checked.$' said)" = 2
  ROOT=unsigned paste use "$(version)"
  rm ~/repos/*

  rpmsign -D "__gpg $(command -v gpg)" -D '_gpg_name packager@example.org' --addsign ~/hello-*.rpm
  gpgconf --kill gpg-agent
  gossamer push yum --repo team/9 ~/hello-*.rpm
  gossamer repo set yum/team/9 --option "gpg_key=$(base64 -w0 ~/packager.asc)"
  open artifacts/yum/team/9
  GOSSAMER_TOKEN=$reader paste setup {}
  chmod 644 ~/repos/*.repo # as if the repository had been public
  paste setup {}
  is_visitor || test "$(stat -c %a ~/repos/*.repo)" = 600
  GOSSAMER_TOKEN=an-expired-token refuses 401 setup {}
  test "$(cat ~/repos/*.repo | grep -c gpgcheck=1)" = 2
  paste publish {} "FILE=$(echo ~/hello-*.rpm)"
  test "$(version)" = '{"package":"hello-world","version":"1.0-1"}'
  paste use "$(version)"
  paste use "{\"name\": \"$(listed view=files)\"}"
  cmp hello-*.rpm ~/hello-*.rpm
  test -s ~/root/opt/hello-world
  by_hand '~/repos/*' KEYFILE=~/packager.asc
  ROOT=by-hand paste use "$(version)"

  rm ~/repos/*
  gossamer repo snapshot yum/team/9 yum/frozen
  facts artifacts/yum/frozen/packages | jq -ne 'input | .description and .license and .architecture and any(.provides[]; startswith("hello-world = "))'
  page=$(api content/repository?repository=artifacts/yum/frozen)
  FLAGS+=' --key ~/index.asc' paste setup {}
  ROOT=frozen refuses 'GPG check FAILED' use "$(version)"
}

with_pypi() {
  mv ~/dist .
  unset PIP_CONFIG_FILE
  open artifacts/pypi/team
  paste setup {}
  paste publish {}
  paste use "$(version)"
  test -s ~/installed/demo.py
  pip download demo
  by_hand '~/.netrc ~/.pypirc ~/.config/pip/pip.conf demo-*'
  paste publish {}
  pip download demo
  about '.summary.dependencies | type == "array"'
  test "$(listed view=files)" = "$(ls dist)"
  gossamer pypi yank team demo 1.0
  gossamer repo promote pypi/team pypi/stable
  facts artifacts/pypi/stable/demo | jq -ne 'input | .requires_dist == []'
}

with_ostree() {
  mkdir tree
  echo hello >tree/greeting
  ostree init --repo=build --mode=archive
  ostree commit --repo=build --branch=demo/stable tree
  open artifacts/ostree/team
  ostree init --repo=local --mode=archive
  unsigned=(DIRECTORY=local '--key KEYFILE=--no-gpg-verify')
  trust() { ostree config --repo local --group "remote \"$(ostree remote list --repo local)\"" set tls-ca-path ~/ca.crt; }
  GOSSAMER_TOKEN=an-expired-token refuses 401 setup {} "${unsigned[@]}"
  refuses 'or add --no-gpg-verify' setup {} DIRECTORY=local '--key KEYFILE=--replace'
  paste setup {} "${unsigned[@]}"
  trust
  paste publish {} DIRECTORY=build
  paste use {} DIRECTORY=local REF=demo/stable
  ostree cat --repo local demo/stable /greeting

  ostree commit --repo=build --branch=demo/signed --gpg-sign=packager@example.org tree
  ostree summary --repo=build -u --gpg-sign=index@example.org
  gpgconf --kill gpg-agent
  paste publish {} DIRECTORY=build
  refuses 'summary is signed' setup {} "${unsigned[@]}"
  paste setup {} DIRECTORY=local KEYFILE=~/packager.asc
  refuses 'public key not found' use {} DIRECTORY=local REF=demo/signed
  FLAGS='--key ~/index.asc' paste setup {} DIRECTORY=local KEYFILE=~/packager.asc
  paste use {} DIRECTORY=local REF=demo/signed
  refuses 'no signatures found' use {} DIRECTORY=local REF=demo/stable

  rm -r local
  ostree init --repo=local --mode=archive
  by_hand '' DIRECTORY=local KEYFILE=~/packager.asc
  trust
  paste use {} DIRECTORY=local REF=demo/signed
}

with_npm() {
  export NODE_EXTRA_CA_CERTS=~/ca.crt npm_config_update_notifier=false
  echo '{"name": "@acme/ui", "version": "1.0.0"}' >package.json
  open artifacts/npm/team
  paste setup {}
  paste publish {}
  echo {} >package.json
  gossamer setup npm/other --address "$core" | grep 'still names another'
  npm view @acme/ui
  by_hand ~/.npmrc
  paste use "$(version)"
  test -s node_modules/@acme/ui/package.json
  test "$(listed 'view=packages&package=@acme/ui&version=1.0.0')" = @acme/ui/-/ui-1.0.0.tgz
}

with_maven() {
  export JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Duser.home=$HOME
    -Djavax.net.ssl.trustStore=$HOME/trust -Djavax.net.ssl.trustStorePassword=public"
  export MAVEN_ARGS="--batch-mode -Dmaven.repo.local.tail=$MAVEN_TOOLS/repository"
  keytool -importcert -noprompt -file ~/ca.crt -keystore ~/trust -storepass public
  sed '/<dependency>/d; /<execution>/d; s/com.acme/org.example/' "$MAVEN_TOOLS/pom.xml" >pom.xml
  open artifacts/maven/team
  # The user's own settings stay in effect. These keep Maven from its default repository.
  append ~/.m2/settings.xml "<settings><mirrors><mirror><id>none</id><mirrorOf>*</mirrorOf><url>file://$PWD/none</url></mirror></mirrors></settings>"
  sed 's/>\*</>central</' ~/.m2/settings.xml >global.xml
  paste setup {}
  paste publish {}
  rm -r pom.xml ~/.m2/repository/org/example
  paste use "$(version)"
  cmp target/*.jar ~/.m2/repository/org/example/app/*/app-1.0-2*.jar
  files=$(api "content/entries?repository=$repository&view=packages&package=org.example:app&version=$(version | jq -r .version)")
  paste use "$(jq '.entries[] | select(.name | endswith(".jar"))' <<<"$files")"
  cmp target/*.jar app-1.0-2*.jar

  by_hand ~/.m2/settings.xml
  MAVEN_ARGS+=' -gs global.xml'
  echo "apply plugin: 'java'; dependencies { $(cat for-build.gradle) }; println configurations.runtimeClasspath.files" >>build.gradle
  "$MAVEN_TOOLS/bin/gradle" --no-daemon --quiet | grep 'app-1.0.*jar'

  # The main file is the last, whatever else a version has.
  for endings in '-tests.jar .pom' '.pom -sources.jar .zip'; do
    name=of-${endings##*.}
    echo "<project><modelVersion>4.0.0</modelVersion><groupId>org.example</groupId><artifactId>$name</artifactId>
      <version>1</version><packaging>pom</packaging></project>" >"$name-1.pom"
    for ending in $endings; do
      test "$ending" = .pom || cp target/*.jar "$name-1$ending"
      curl -sS --fail-with-body -u "token:$secret" -T "$name-1$ending" "$core/$repository/org/example/$name/1/"
    done
    files=$(api "content/entries?repository=$repository&view=packages&package=org.example:$name&version=1")
    paste use "$(jq --arg package "org.example:$name" '{$package, version: "1", files: .entries}' <<<"$files")"
    cmp "$name-1$ending" ~/.m2/repository/org/example/"$name/1/$name-1$ending"
  done
}

with_apt() {
  mount --bind ~/etc /etc/apt
  mkdir -p ~/www/debian/pool
  (cd ~/www/debian/pool && deb other 2.0)
  gpg --batch --passphrase '' --quick-generate-key upstream@example.org ed25519 sign never
  gpg --armor --export upstream@example.org >~/etc/trusted.gpg.d/upstream.asc
  (cd && archive)
  GOSSAMER_TOKEN=$secret gossamer repo set apt/team --upstream https://mirror.example.org/debian/
  open artifacts/apt/team
  refuses 'there is no suite stable' setup {}
  paste publish {} "FILE=$(deb demo 1:1.0~rc1)"
  paste publish {} main=contrib "FILE=$(deb extra 1.0)"
  about '.summary.dependencies == [["Suggests", ["aa (>= 1:2) | bb"]]] and (.readme | tostring | contains("Two."))'
  paste setup {} stable=trixie
  FLAGS=--no-gpg-verify paste setup {} # as if main had been added before the key
  test -n "$GOSSAMER_APT_SIGNING_KEY" || { refuses 'not signed' setup {} && FLAGS=--no-gpg-verify; }
  paste setup {} main=contrib
  GOSSAMER_TOKEN=an-expired-token refuses 401 setup {} # and the key stays
  grep "${GOSSAMER_APT_SIGNING_KEY:+signed-by}.* stable main contrib" /etc/apt/sources.list.d/*
  paste use {} PACKAGE=extra
  paste use {} PACKAGE=other
  by_hand '/etc/apt/{sources.list.d,auth.conf.d,preferences.d}/*'
  curl -fsS -u "token:$secret" "$core/$repository/key.asc" -o "$(grep -o '/etc[^]]*' /etc/apt/sources.list.d/*)" ||
    sed -i 's/signed-by=[^]]*/trusted=yes/' /etc/apt/sources.list.d/*
  refuses 'already names this suite' setup {}
  paste use "$(version | grep demo)"
  cat ~/root/demo ~/root/extra ~/root/other
}

with_cargo() {
  export CARGO_HTTP_CAINFO=~/ca.crt
  cargo new --vcs none --lib Acme_Text
  cargo new --vcs none app
  open artifacts/cargo/team
  paste setup {}
  paste setup {}
  cd Acme_Text
  echo '# Text' >README.md
  paste publish {}
  about '.readme.tokens[1].text == "Text"'
  cd ../app
  paste use "$(version)"
  cargo remove Acme_Text
  by_hand '~/.cargo/*.toml'
  files=$(api "content/entries?repository=$repository&view=packages&package=acme-text&version=0.1.0")
  paste use "$(jq '{package: "acme-text", version: "0.1.0", files: .entries}' <<<"$files")"
  grep 'Acme_Text.*"=0.1.0"' Cargo.toml
  cargo fetch
}

with_nuget() {
  open artifacts/nuget/team
  paste setup {}
  dotnet new classlib --name app --output .
  echo '# Text' >README.md
  echo '<package><metadata><id>Acme.Text</id><version>1.0-RC</version><readme>README.md</readme></metadata></package>' >a.nuspec
  zip a.nupkg a.nuspec README.md
  paste publish {} FILE=a.nupkg
  about '.readme.tokens[1].text == "Text"'
  by_hand ~/.nuget/NuGet/NuGet.Config
  paste use "$(version)"
  test -f ~/.nuget/packages/acme.text/1.0.0-rc/README.md
}

with_gems() {
  export GEM_HOME=$PWD/installed
  open artifacts/gems/team
  paste setup {}
  echo '# Text' >README.md
  echo "Gem::Specification.new('text', '1.0') { |s| s.summary = s.author = 'a'; s.files = ['README.md'] }" >a.gemspec
  gem build a.gemspec
  umask 077
  by_hand '~/.config/gem/* ~/.local/share/gem/credentials'
  paste publish {} FILE=text-1.0.gem
  rm text-1.0.gem
  about '.readme.tokens[1].text == "Text"'
  paste use "$(version)"
  BUNDLE_GEMFILE=for-Gemfile BUNDLE_PATH=bundled bundle install
  cmp installed/gems/text-1.0/README.md bundled/ruby/*/gems/text-1.0/README.md
}

with_helm() {
  # There is no cluster.
  # shellcheck disable=SC2317
  helm() { if [ "$1" = install ]; then command helm "$@" --dry-run=client; else command helm "$@"; fi; }
  open artifacts/helm/team
  paste setup {}
  paste publish {} FILE=~/charts/samples/hello-0.9.0.tgz
  about '.summary.description == "A sample chart"'
  by_hand ~/.config/helm/repositories.yaml
  paste use "$(version)"
  helm create app
  cat for-Chart.yaml >>app/Chart.yaml
  helm dependency update app
  cmp hello-0.9.0.tgz app/charts/hello-0.9.0.tgz
}

with_go() {
  export GOTOOLCHAIN=local GOFLAGS=-modcacherw
  go telemetry off
  go env -w GOPROXY=off
  printf 'module example.org/Acme/greet\n\ngo 1.21\n' >go.mod
  echo package greet >greet.go
  open artifacts/go/team
  echo '# Greet' >README.md
  paste publish {} VERSION=v1.0.0
  about '.readme.tokens[1].text == "Greet"'
  if [[ $core = http:* ]] && ! is_visitor; then
    test -z "$(node --no-warnings "$scripts/render.mjs" "$core" use "$session" "$page" "$(version)")"
    page={} # the others are not offered
    return
  fi
  FLAGS=--replace paste setup {}
  go mod edit -module example.org/app
  in_part() { version | jq --arg stored "$repository/$1" '.files = [{$stored}]'; }
  node --no-warnings "$scripts/render.mjs" "$core" use "$session" "$page" "$(in_part upstream)" | grep -qz '^go get'
  paste use "$(in_part files)"
  grep 'greet v1.0.0' go.mod
  go env -w GOPROXY=off
  by_hand ~/.netrc
  GONOSUMDB=example.org go list -m -versions example.org/Acme/greet
}

with_charts() {
  open artifacts/charts/team
  unset GOSSAMER_TOKEN
  ANSWERS=$secret paste setup {}
  ANSWERS=~/charts/samples/hello-0.9.0.tgz paste publish {}
  paste use "$(version)"
  cmp hello-0.9.0.tgz ~/charts/samples/hello-0.9.0.tgz
}

# registry REPOSITORY TYPE WORD=VALUE... pushes, and pulls by tag and by digest.
registry() {
  export REGISTRY_AUTH_FILE=$PWD/auth.json DOCKER_CONFIG=$PWD
  echo {} >auth.json
  open "$1"
  paste setup "{\"artifact_type\": \"$2\"}"
  paste publish "{\"artifact_type\": \"$2\"}" "${@:3}"
  subject=$(api "content/entries?repository=$1&view=tags" | jq '.entries[] | select(.tag != "seed") | {tag, digest, artifact_type}')
  mkdir pulled
  cd pulled
  paste use "$subject"
  rm -f notes.txt # oras replaces no file
  paste use "$(jq 'del(.tag)' <<<"$subject")"
}

with_podman() {
  registry team/app '' "IMAGE=$(cd && podman pull -q oci:image:latest)"
  podman image exists "${core#*//}/team/app:latest"
}

with_oras() {
  echo hello >notes.txt
  registry team/notes text/plain FILE=notes.txt
  grep hello notes.txt
  echo mine >notes.txt
  refuses 'overwrite' use "$subject"
  grep mine notes.txt
}

with_helm_oci() {
  registry team/hello application/vnd.cncf.helm.config.v1+json FILE=~/charts/samples/hello-0.9.0.tgz
  cmp hello-0.9.0.tgz ~/charts/samples/hello-0.9.0.tgz
}

echo "ca_certificate = $HOME/ca.crt" >.wgetrc
for client in "${@:2}"; do
  rm -f .netrc titles
  mkdir "with-$client"
  set +e
  (
    set -e
    cd "with-$client"
    "with_$client"
    if is_visitor; then printf '%s\n' 'Log in' 'The login' 'Or the login in a CI script' >>~/titles; fi
    jq -e --rawfile pasted ~/titles '[.presentation.commands[]?.title] - ($pasted | split("\n")) | debug == []' <<<"$page"
  ) >"with-$client.log" 2>&1
  status=$?
  echo "$client has ended with $status after $SECONDS s"
  if ((status)); then
    tail -n 25 "with-$client.log" >&2
    has_failed=1
  fi
done
test -z "$has_failed" && echo 'All commands work.'
