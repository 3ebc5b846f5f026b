#include "cmd/etcddutl/init/scripts.h"

namespace etcdd::utl::init {

const char* InstallScript() {
  return
#include <init_install_script.inc>
      ;
}

const char* RemoteScript() {
  return
#include <cluster_remote_script.inc>
      ;
}

}  // namespace etcdd::utl::init
