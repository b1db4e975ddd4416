# Holdfast: one static library per layer, two programs, a client library, and the tests.
#
# proto <- raftlog <- broker; nothing includes upward (tests/layers.sh checks it).
# Presets by -DCMAKE_BUILD_TYPE: Release (default), Debug, Sanitize (address + undefined behaviour),
# Thread (data races).
#
# Holdfast is developed with GCC 16 and CMake 4.4. The quick start and the packages are built with the tools of
# Debian 12 and 13, so the code uses only the part of C23 that GCC 12 has, and nothing that CMake 3.25 lacks.
cmake_minimum_required(VERSION 3.25...4.4)
# The number of the next release: here, and nowhere else. tests/upgrade/releases has the released ones.
project(holdfast VERSION 0.10.0 LANGUAGES C)

if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, Sanitize or Thread" FORCE)
endif()

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
set(CMAKE_ARCHIVE_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

add_compile_options(-Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes -Wvla)
# Warnings stop the builds of developers and of CI. A new compiler must not stop a user's build or the packages.
# -DHOLDFAST_WERROR=ON or OFF decides for any build type.
if(HOLDFAST_WERROR OR (NOT DEFINED HOLDFAST_WERROR AND CMAKE_BUILD_TYPE MATCHES "^(Debug|Sanitize|Thread)$"))
    add_compile_options(-Werror)
endif()
add_compile_options(-fno-strict-aliasing)
# Without it, position-independent code inlines no function that is not static.
add_compile_options(-fno-semantic-interposition)
if(CMAKE_C_COMPILER_ID MATCHES Clang)
    add_compile_options(-Wno-string-conversion) # CHECK(!"why this cannot be")
    # Rows of tables leave out their last fields, and long texts in them are split across lines.
    add_compile_options(-Wno-missing-field-initializers -Wno-string-concatenation)
    add_compile_options(-Wno-unknown-warning-option) # the build types below turn off warnings that only gcc has
endif()
add_compile_definitions(_GNU_SOURCE)
# Only Debian's GCC does this by default. Without it, the programs would need libraries that they never call.
add_link_options(LINKER:--as-needed)
option(HOLDFAST_FAULTS "plant faults by environment variable: only for tests/mutants" OFF)
if(HOLDFAST_FAULTS)
    add_compile_definitions(HOLDFAST_FAULTS)
endif()
set(CMAKE_C_FLAGS_RELEASE "-O2 -g")
# In a release build, code that is not installed gets line numbers for stack traces, but no description of its variables,
# which would take about a fifth of the time to compile. Use a Debug build to inspect a test in a debugger.
set(TEST_DEBUG_INFO $<$<CONFIG:Release>:-g1>)
# Without optimization, or with sanitizers, the compiler does not see the range of a value, and warns of strings that
# cannot be that long; and gcc 14 takes the poisoning of fresh memory for a use of it.
set(CMAKE_C_FLAGS_DEBUG "-O0 -g3 -Wno-format-truncation")
set(CMAKE_C_FLAGS_SANITIZE
    "-O1 -g1 -Wno-format-truncation -Wno-maybe-uninitialized -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=undefined")
set(CMAKE_EXE_LINKER_FLAGS_SANITIZE "-fsanitize=address,undefined")
set(CMAKE_SHARED_LINKER_FLAGS_SANITIZE "-fsanitize=address,undefined")
# Three times as fast, where it is: sanitized programs are large.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=gold HAVE_GOLD)
if(HAVE_GOLD)
    string(APPEND CMAKE_EXE_LINKER_FLAGS_SANITIZE " -fuse-ld=gold")
endif()
if(CMAKE_BUILD_TYPE STREQUAL Sanitize)
    # OpenSSL allocates in each iteration of a password's hash, which is very slow under the sanitizers.
    add_compile_definitions(SCRAM_ITERATIONS=4096u)
endif()
set(CMAKE_C_FLAGS_THREAD
    "-O1 -g -Wno-format-truncation -Wno-maybe-uninitialized -fno-omit-frame-pointer -fsanitize=thread")
set(CMAKE_EXE_LINKER_FLAGS_THREAD "-fsanitize=thread")
set(CMAKE_SHARED_LINKER_FLAGS_THREAD "-fsanitize=thread")

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)

# libraft is linked from its archive, so that a program carries the very library that was tested: the name of the
# shared one does not follow its interface, and an update of the system would put another in its place.
pkg_check_modules(RAFT QUIET raft>=0.22)
if(NOT RAFT_FOUND)
    message(FATAL_ERROR
        "libraft >= 0.22 is needed (older ones empty the log at restart). Run deploy/packages: it "
        "installs libraft-dev, on Debian 12 from bookworm-backports.")
endif()
if(NOT EXISTS ${RAFT_LIBDIR}/libraft.a)
    message(FATAL_ERROR
        "There is no ${RAFT_LIBDIR}/libraft.a: Holdfast links this archive, not the shared library. Run "
        "deploy/packages: it installs Debian's libraft-dev, which has it.")
endif()
add_library(raft::archive STATIC IMPORTED)
set_target_properties(raft::archive PROPERTIES IMPORTED_LOCATION ${RAFT_LIBDIR}/libraft.a
                      INTERFACE_INCLUDE_DIRECTORIES "${RAFT_INCLUDEDIR}")
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
# libmicrohttpd's TLS.
pkg_check_modules(GNUTLS REQUIRED IMPORTED_TARGET gnutls>=3.6.3)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
pkg_check_modules(EXPAT REQUIRED IMPORTED_TARGET expat)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(COMPRESSION REQUIRED IMPORTED_TARGET zlib liblz4 libzstd)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.85)
pkg_check_modules(PROTOBUF_C REQUIRED IMPORTED_TARGET libprotobuf-c)
find_program(PROTOC NAMES protoc REQUIRED)
find_program(PROTOC_GEN_C NAMES protoc-gen-c REQUIRED)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET libssl>=3.0 libcrypto>=3.0)
pkg_check_modules(CMOCKA REQUIRED IMPORTED_TARGET cmocka)
# Debian 13 calls it msgpack-c, Debian 12 msgpack.
pkg_search_module(MSGPACK REQUIRED IMPORTED_TARGET msgpack-c msgpack)
# Debian 13's msgpack-c.pc says "include" where it means /usr/include, which CMake refuses.
get_target_property(MSGPACK_FOLDERS PkgConfig::MSGPACK INTERFACE_INCLUDE_DIRECTORIES)
list(FILTER MSGPACK_FOLDERS INCLUDE REGEX "^/")
set_target_properties(PkgConfig::MSGPACK PROPERTIES INTERFACE_INCLUDE_DIRECTORIES "${MSGPACK_FOLDERS}")

# Compiled once, for our own programs and for the client library.
file(GLOB PROTO_SOURCES CONFIGURE_DEPENDS proto/*.c proto/client/*.c)
add_library(proto_objects OBJECT ${PROTO_SOURCES})
set_target_properties(proto_objects PROPERTIES C_VISIBILITY_PRESET hidden)
target_link_libraries(proto_objects PRIVATE PkgConfig::MSGPACK PkgConfig::OPENSSL)
target_include_directories(proto_objects PRIVATE ${CMAKE_SOURCE_DIR})

add_library(proto STATIC $<TARGET_OBJECTS:proto_objects>)
target_include_directories(proto PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(proto PUBLIC PkgConfig::MSGPACK PkgConfig::OPENSSL Threads::Threads m)

file(GLOB_RECURSE RAFTLOG_SOURCES CONFIGURE_DEPENDS raftlog/*.c)
# The state machine's checks that need no state. `holdfast apply` checks a file with them too.
file(GLOB RULES_SOURCES CONFIGURE_DEPENDS raftlog/rules/*.c)
add_library(rules STATIC ${RULES_SOURCES})
target_link_libraries(rules PUBLIC proto)
# The CLI writes backups by the node's rule for the page cache, which needs nothing else of the store.
set(PAGE_CACHE_SOURCES ${CMAKE_SOURCE_DIR}/raftlog/store/page_cache.c ${CMAKE_SOURCE_DIR}/raftlog/store/writeout.c)
add_library(page_cache STATIC ${PAGE_CACHE_SOURCES})
target_link_libraries(page_cache PUBLIC proto)
set(STATEFUL_SOURCES ${RAFTLOG_SOURCES})
list(REMOVE_ITEM STATEFUL_SOURCES ${RULES_SOURCES} ${PAGE_CACHE_SOURCES})
add_library(raftlog STATIC ${STATEFUL_SOURCES})
target_link_libraries(raftlog PUBLIC rules page_cache proto raft::archive PkgConfig::LMDB PkgConfig::UV)
target_compile_definitions(raftlog PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")

# The client library holds all of proto, but only the hf_ names of holdfast.h can be seen: HF_API in the
# sources, and for the archive one object whose other names are made local.
add_library(holdfast_static STATIC $<TARGET_OBJECTS:proto_objects>)
set_target_properties(holdfast_static PROPERTIES OUTPUT_NAME holdfast)
target_include_directories(holdfast_static PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(holdfast_static PUBLIC PkgConfig::MSGPACK PkgConfig::OPENSSL Threads::Threads m)
add_custom_command(TARGET holdfast_static POST_BUILD VERBATIM
    COMMAND ${CMAKE_LINKER} -r -o holdfast_whole.o --whole-archive $<TARGET_FILE:holdfast_static>
    COMMAND ${CMAKE_OBJCOPY} --localize-hidden holdfast_whole.o
    COMMAND ${CMAKE_COMMAND} -E rm $<TARGET_FILE:holdfast_static>
    COMMAND ${CMAKE_AR} rcs $<TARGET_FILE:holdfast_static> holdfast_whole.o
    COMMAND ${CMAKE_COMMAND} -E rm holdfast_whole.o)
add_library(holdfast_shared SHARED $<TARGET_OBJECTS:proto_objects>)
set_target_properties(holdfast_shared PROPERTIES OUTPUT_NAME holdfast VERSION ${PROJECT_VERSION} SOVERSION 0)
target_link_options(holdfast_shared PRIVATE -Wl,-z,nodelete) # a name lookup can outlast dlclose
target_include_directories(holdfast_shared PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(holdfast_shared PRIVATE PkgConfig::MSGPACK PkgConfig::OPENSSL Threads::Threads m)

# Each program is its main file and a library, which the tests link too. All three use base.
file(GLOB BASE_SOURCES CONFIGURE_DEPENDS broker/base/*.c)
add_library(base STATIC ${BASE_SOURCES})
target_compile_definitions(base PUBLIC HOLDFAST_VERSION="${PROJECT_VERSION}")
target_link_libraries(base PUBLIC rules proto)

# The files of an archive, for the CLI and the daemon.
file(GLOB ARCHIVE_SOURCES CONFIGURE_DEPENDS broker/archive/*.c)
add_library(archive_files STATIC ${ARCHIVE_SOURCES})
target_link_libraries(archive_files PUBLIC base)

file(GLOB_RECURSE DAEMON_SOURCES CONFIGURE_DEPENDS broker/daemon/*.c)
list(REMOVE_ITEM DAEMON_SOURCES ${CMAKE_SOURCE_DIR}/broker/daemon/main.c)
# The console page becomes an array of bytes.
file(READ broker/daemon/console.html CONSOLE_HEX HEX)
string(REGEX REPLACE "(..)" "0x\\1," CONSOLE_BYTES "${CONSOLE_HEX}")
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/console_html.c CONTENT
"#include \"broker/daemon/console.h\"
const unsigned char console_html[] = {${CONSOLE_BYTES}};
const size_t console_html_bytes = sizeof console_html;
")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS broker/daemon/console.html)
add_library(daemon STATIC ${DAEMON_SOURCES} ${CMAKE_BINARY_DIR}/console_html.c)
target_link_libraries(daemon PUBLIC base archive_files definitions raftlog PkgConfig::UV PkgConfig::MICROHTTPD
                      PkgConfig::JANSSON)
# GCC brings libbacktrace, with which a crash names its source line. Without it, a crash names an address.
# Only some distributions of GCC install it, so the folders of the system's own GCC are searched too.
file(GLOB SYSTEM_GCC_FOLDERS /usr/lib/gcc/${CMAKE_LIBRARY_ARCHITECTURE}/*)
find_file(LIBBACKTRACE libbacktrace.a PATHS ${CMAKE_C_IMPLICIT_LINK_DIRECTORIES} ${SYSTEM_GCC_FOLDERS}
          NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH)
if(LIBBACKTRACE)
    cmake_path(REPLACE_FILENAME LIBBACKTRACE include OUTPUT_VARIABLE LIBBACKTRACE_HEADERS)
    set_source_files_properties(broker/daemon/crash_site.c PROPERTIES COMPILE_DEFINITIONS HAVE_LIBBACKTRACE
                                COMPILE_OPTIONS -idirafter${LIBBACKTRACE_HEADERS})
    target_link_libraries(daemon PUBLIC ${LIBBACKTRACE})
endif()

add_executable(holdfastd broker/daemon/main.c)
# A released node is compiled as a whole, which saves a tenth of its processor time. The libraries are not: each test
# would pay for it when it is linked. None is the build type of Debian packages.
include(CheckIPOSupported)
if(CMAKE_BUILD_TYPE MATCHES "^(Release|None)$" AND CMAKE_C_COMPILER_ID STREQUAL GNU AND NOT HOLDFAST_FAULTS)
    check_ipo_supported(RESULT NODE_AS_A_WHOLE)
endif()
if(NODE_AS_A_WHOLE)
    target_sources(holdfastd PRIVATE ${PROTO_SOURCES} ${RAFTLOG_SOURCES} ${BASE_SOURCES} ${DAEMON_SOURCES}
                   ${CMAKE_BINARY_DIR}/console_html.c)
    set_target_properties(holdfastd PROPERTIES INTERPROCEDURAL_OPTIMIZATION ON EXPORT_COMPILE_COMMANDS OFF)
    # The node has its own objects, so only tests link these two libraries.
    target_compile_options(raftlog PRIVATE ${TEST_DEBUG_INFO})
    target_compile_options(daemon PRIVATE ${TEST_DEBUG_INFO})
    # Most of its time goes into small functions, and -O3 inlines more of them.
    target_compile_options(holdfastd PRIVATE -O3)
    target_include_directories(holdfastd PRIVATE ${CMAKE_SOURCE_DIR})
    target_compile_definitions(holdfastd PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
    foreach(layer daemon raftlog proto)
        get_target_property(packages ${layer} LINK_LIBRARIES)
        list(REMOVE_ITEM packages base raftlog rules page_cache proto)
        target_link_libraries(holdfastd PRIVATE ${packages})
    endforeach()
    if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
        # gcc clears a struct with `rep stos`, which takes longer to start than memset to finish.
        target_compile_options(holdfastd PRIVATE -mstringop-strategy=libcall)
    endif()
else()
    target_link_libraries(holdfastd PRIVATE daemon)
endif()

# The message model and the JSON form of requests, for the CLI and the gateway.
file(GLOB MESSAGE_SOURCES CONFIGURE_DEPENDS broker/message/*.c broker/json/*.c)
add_library(message_model STATIC ${MESSAGE_SOURCES})
target_link_libraries(message_model PUBLIC base proto PkgConfig::JANSSON)

# Export and apply of definitions, for the CLI and the console.
file(GLOB DEFINITIONS_SOURCES CONFIGURE_DEPENDS broker/definitions/*.c)
add_library(definitions STATIC ${DEFINITIONS_SOURCES})
target_link_libraries(definitions PUBLIC message_model)

file(GLOB_RECURSE TOOL_SOURCES CONFIGURE_DEPENDS broker/tool/tool_*.c broker/tool/drill/*.c)
add_library(tool STATIC ${TOOL_SOURCES})
target_link_libraries(tool PUBLIC base page_cache archive_files definitions message_model PkgConfig::JANSSON)
add_executable(holdfast broker/tool/tool.c)
target_link_libraries(holdfast PRIVATE tool)

# holdfast-gateway: a client like any other, too.
file(GLOB_RECURSE GATEWAY_SOURCES CONFIGURE_DEPENDS broker/gateway/*.c)
list(REMOVE_ITEM GATEWAY_SOURCES ${CMAKE_SOURCE_DIR}/broker/gateway/main.c)
# What the messages of RocketMQ are, in C.
add_custom_command(OUTPUT ${CMAKE_BINARY_DIR}/generated/rocketmq.pb-c.c ${CMAKE_BINARY_DIR}/generated/rocketmq.pb-c.h
    DEPENDS broker/gateway/doors/rocketmq/rocketmq.proto VERBATIM
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/generated
    COMMAND ${PROTOC} --plugin=protoc-gen-c=${PROTOC_GEN_C} --c_out=${CMAKE_BINARY_DIR}/generated
            --proto_path=${CMAKE_SOURCE_DIR}/broker/gateway/doors/rocketmq rocketmq.proto)
add_library(rocketmq_messages STATIC ${CMAKE_BINARY_DIR}/generated/rocketmq.pb-c.c)
target_compile_options(rocketmq_messages PRIVATE -w)
target_include_directories(rocketmq_messages SYSTEM PUBLIC ${CMAKE_BINARY_DIR}/generated)
target_link_libraries(rocketmq_messages PUBLIC PkgConfig::PROTOBUF_C)
# The files of the console become arrays of bytes.
file(GLOB PAGE_FILES CONFIGURE_DEPENDS broker/gateway/doors/console/page/*)
set(PAGE_ARRAYS "")
set(PAGE_ROWS "")
foreach(file ${PAGE_FILES})
    get_filename_component(name ${file} NAME)
    string(MAKE_C_IDENTIFIER ${name} symbol)
    file(READ ${file} hex HEX)
    string(REGEX REPLACE "(..)" "0x\\1," data "${hex}")
    string(APPEND PAGE_ARRAYS "static const unsigned char ${symbol}[] = {${data}};\n")
    string(APPEND PAGE_ROWS "{\"${name}\", ${symbol}, sizeof ${symbol}}, ")
endforeach()
file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/console_files.c CONTENT
"#include \"broker/gateway/doors/console/files.h\"
${PAGE_ARRAYS}const struct console_file console_files[] = {${PAGE_ROWS}{NULL, NULL, 0}};
")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PAGE_FILES})
add_library(gateway STATIC ${GATEWAY_SOURCES} ${CMAKE_BINARY_DIR}/console_files.c)
target_link_libraries(gateway PUBLIC base definitions message_model PkgConfig::UV PkgConfig::MICROHTTPD
                      PkgConfig::GNUTLS PkgConfig::EXPAT PkgConfig::NGHTTP2 PkgConfig::CURL PkgConfig::COMPRESSION
                      rocketmq_messages)
add_executable(holdfast-gateway broker/gateway/main.c)
target_link_libraries(holdfast-gateway PRIVATE gateway)
# Its libraries allocate hundreds of small blocks for a request. Sanitizers have an allocator of their own.
if(NOT CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$")
    pkg_check_modules(JEMALLOC IMPORTED_TARGET jemalloc)
    if(JEMALLOC_FOUND)
        target_link_libraries(holdfast-gateway PRIVATE PkgConfig::JEMALLOC)
    else()
        message(STATUS "jemalloc was not found: holdfast-gateway uses the C library's allocator")
    endif()
endif()

# Man pages and the completion of shells are written by the programs themselves.
include(GNUInstallDirs)
set(WRITTEN man/holdfast.1 man/holdfastd.1 man/holdfastd.conf.5 man/holdfast-gateway.1
            completion/holdfast completion/_holdfast completion/holdfast.fish)
list(TRANSFORM WRITTEN PREPEND ${CMAKE_BINARY_DIR}/)
add_custom_command(OUTPUT ${WRITTEN} DEPENDS holdfast holdfastd holdfast-gateway VERBATIM
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/man ${CMAKE_BINARY_DIR}/completion
    COMMAND $<TARGET_FILE:holdfast> help man > ${CMAKE_BINARY_DIR}/man/holdfast.1
    COMMAND $<TARGET_FILE:holdfastd> --man > ${CMAKE_BINARY_DIR}/man/holdfastd.1
    COMMAND $<TARGET_FILE:holdfastd> --man-config > ${CMAKE_BINARY_DIR}/man/holdfastd.conf.5
    COMMAND $<TARGET_FILE:holdfast-gateway> --man > ${CMAKE_BINARY_DIR}/man/holdfast-gateway.1
    COMMAND $<TARGET_FILE:holdfast> completion bash > ${CMAKE_BINARY_DIR}/completion/holdfast
    COMMAND $<TARGET_FILE:holdfast> completion zsh > ${CMAKE_BINARY_DIR}/completion/_holdfast
    COMMAND $<TARGET_FILE:holdfast> completion fish > ${CMAKE_BINARY_DIR}/completion/holdfast.fish)
add_custom_target(written ALL DEPENDS ${WRITTEN})
# All that is installed, without the tests.
add_custom_target(programs DEPENDS holdfastd holdfast holdfast-gateway holdfast_static holdfast_shared written)
install(FILES ${CMAKE_BINARY_DIR}/man/holdfast.1 ${CMAKE_BINARY_DIR}/man/holdfastd.1
              ${CMAKE_BINARY_DIR}/man/holdfast-gateway.1 deploy/holdfast-setup.1
        DESTINATION ${CMAKE_INSTALL_MANDIR}/man1)
install(FILES ${CMAKE_BINARY_DIR}/man/holdfastd.conf.5 DESTINATION ${CMAKE_INSTALL_MANDIR}/man5)
install(FILES ${CMAKE_BINARY_DIR}/completion/holdfast
        DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
install(FILES ${CMAKE_BINARY_DIR}/completion/_holdfast
        DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions)
install(FILES ${CMAKE_BINARY_DIR}/completion/holdfast.fish
        DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
# Found from where the file itself is: `cmake --install build --prefix P` and DESTDIR may move it.
file(RELATIVE_PATH PC_TO_PREFIX /prefix/${CMAKE_INSTALL_LIBDIR}/pkgconfig /prefix)
string(REGEX REPLACE "/$" "" PC_TO_PREFIX "${PC_TO_PREFIX}")
configure_file(proto/holdfast.pc.in holdfast.pc @ONLY)
install(TARGETS holdfastd holdfast holdfast-gateway holdfast_static holdfast_shared
        RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR}
        LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR}
        ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
# systemd also looks below /usr/local/lib; what stands in /etc/systemd/system wins over it.
foreach(unit holdfastd.service holdfast-gateway.service holdfast-backup.service holdfast-backup.timer
             holdfast-archive.service holdfast-archive-verify.service holdfast-archive-verify.timer)
    file(READ deploy/${unit} UNIT)
    string(REPLACE /usr/local/bin ${CMAKE_INSTALL_FULL_BINDIR} UNIT "${UNIT}")
    file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/${unit} CONTENT "${UNIT}")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS deploy/${unit})
    install(FILES ${CMAKE_BINARY_DIR}/${unit} DESTINATION lib/systemd/system)
endforeach()
install(PROGRAMS deploy/holdfast-setup DESTINATION ${CMAKE_INSTALL_BINDIR})
install(FILES proto/holdfast.h DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${CMAKE_BINARY_DIR}/holdfast.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
include(CMakePackageConfigHelpers)
write_basic_package_version_file(${CMAKE_BINARY_DIR}/holdfast-config-version.cmake COMPATIBILITY AnyNewerVersion)
install(FILES proto/holdfast-config.cmake ${CMAKE_BINARY_DIR}/holdfast-config-version.cmake
        DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/holdfast)

enable_testing()
include(tests/runner/tiers.cmake)
add_subdirectory(docs/examples)
if(HAVE_GOLD AND CMAKE_BUILD_TYPE STREQUAL Release)
    add_link_options(-fuse-ld=gold) # only for the hundreds of test programs that follow
endif()
add_compile_options(${TEST_DEBUG_INFO})
add_compile_options(-Wno-unterminated-string-initialization) # Tests write ids of 16 bytes as texts.
add_subdirectory(tests)
