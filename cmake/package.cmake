# Debian packages of what cmake/install.cmake installs (`make package`):
#
#   etcdd            programs, service, its user and settings
#   etcd-is-etcdd    the names `etcd` and `etcdutl` for them, in place of Debian's etcd-server
include(cmake/install.cmake)

set(debian ${packaging}/debian)
install(FILES ${debian}/etcdd.default DESTINATION /etc/default RENAME etcdd
        COMPONENT debian EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME etcdd)
set(ETCDD_MAINTAINER "etcdd maintainers <maintainers@etcdd.example>"
    CACHE STRING "Who answers for the Debian packages")
set(CPACK_PACKAGE_CONTACT "${ETCDD_MAINTAINER}")
# The unit names the program below the prefix, so that has to be the true one.
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL etcdd debian names debian_names)
set(CPACK_COMPONENT_ETCDD_GROUP etcdd)
set(CPACK_COMPONENT_DEBIAN_GROUP etcdd)
set(CPACK_COMPONENT_NAMES_GROUP names)
set(CPACK_COMPONENT_DEBIAN_NAMES_GROUP names)

# apt skips a package whose version is installed already, so each build between releases has its
# own. The time comes first because commits have no order; the variable SOURCE_DATE_EPOCH sets it.
string(TIMESTAMP built "%Y%m%d%H%M%S" UTC)
string(REPLACE "+" "+${built}." CPACK_DEBIAN_PACKAGE_VERSION ${ETCDD_BUILD_VERSION})
# One release of Debian has libraries that the next one has not, so a package says for which it is;
# the later one is the newer package.
cmake_host_system_information(RESULT release QUERY DISTRIB_VERSION_ID)
set(CPACK_DEBIAN_PACKAGE_RELEASE "1~deb${release}")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)

# Debian wants a changelog in each package, whose first entry has the package's version.
string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)
configure_file(${debian}/changelog.in ${pages}/changelog.Debian @ONLY)
execute_process(COMMAND gzip -9nf ${pages}/changelog.Debian COMMAND_ERROR_IS_FATAL ANY)
foreach(file ${debian}/copyright ${pages}/changelog.Debian.gz)
  install(FILES ${file} DESTINATION share/doc/etcdd COMPONENT debian EXCLUDE_FROM_ALL)
  install(FILES ${file} DESTINATION share/doc/etcd-is-etcdd COMPONENT debian_names EXCLUDE_FROM_ALL)
endforeach()

set(CPACK_DEBIAN_ETCDD_PACKAGE_NAME etcdd)
set(CPACK_DEBIAN_ETCDD_DESCRIPTION "key-value store that speaks etcd's API
etcdd runs a member of a cluster that keeps the data a distributed system
stands on. It takes the place of etcd: clients, flags, variables and backups
are the same.

The package runs one as a service. The client etcdctl is in the package
etcd-client.")
set(CPACK_DEBIAN_ETCDD_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_ETCDD_PACKAGE_DEPENDS
    "debconf (>= 0.5) | debconf-2.0, systemd-standalone-sysusers | systemd-sysusers")
# The programs load libcurl when they first use S3, so dpkg-shlibdeps does not see it.
string(APPEND CPACK_DEBIAN_ETCDD_PACKAGE_DEPENDS ", libcurl4t64 | libcurl4")
set(CPACK_DEBIAN_ETCDD_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_ETCDD_PACKAGE_SUGGESTS etcd-client)
set(CPACK_DEBIAN_ETCDD_PACKAGE_CONTROL_EXTRA
    ${debian}/conffiles ${debian}/config ${debian}/postinst ${debian}/prerm ${debian}/postrm
    ${debian}/preinst ${debian}/templates)

set(CPACK_DEBIAN_NAMES_PACKAGE_NAME etcd-is-etcdd)
set(CPACK_DEBIAN_NAMES_PACKAGE_ARCHITECTURE all)
set(CPACK_DEBIAN_NAMES_DESCRIPTION "etcd and etcdutl as names of etcdd's programs
Scripts and units that call etcd or etcdutl get etcdd and etcddutl.")
# The oldest version that its scripts fit. A rollback of etcdd alone must not remove this package.
set(CPACK_DEBIAN_NAMES_PACKAGE_DEPENDS "etcdd (>= 1.4.0)")
set(CPACK_DEBIAN_NAMES_PACKAGE_CONFLICTS "etcd, etcd-server")
set(CPACK_DEBIAN_NAMES_PACKAGE_REPLACES "etcd, etcd-server")
set(CPACK_DEBIAN_NAMES_PACKAGE_CONTROL_EXTRA ${debian}/names/postinst ${debian}/names/postrm)
file(STRINGS server/config/version.h version REGEX kEtcdVersion)
string(REGEX REPLACE ".*\"(.*)\".*" "\\1" version "${version}")
set(CPACK_DEBIAN_NAMES_PACKAGE_PROVIDES "etcd, etcd-server (= ${version})")
include(CPack)
