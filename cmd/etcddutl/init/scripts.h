#pragma once

// The shell scripts that the binary holds.

namespace etcdd::utl::init {

const char* InstallScript();  // init/install.sh
const char* RemoteScript();   // cluster/remote.sh

}  // namespace etcdd::utl::init
