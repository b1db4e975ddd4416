# The client library alone, for programs that take it from git:
#
#     include(FetchContent)
#     FetchContent_Declare(holdfast GIT_REPOSITORY URL GIT_TAG main SOURCE_SUBDIR proto)
#     FetchContent_MakeAvailable(holdfast)
#     target_link_libraries(program PRIVATE holdfast::holdfast)
#
# All of Holdfast is built by the CMakeLists.txt above.
cmake_minimum_required(VERSION 3.25...4.4)
project(holdfast_client LANGUAGES C)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(HOLDFAST_OPENSSL REQUIRED IMPORTED_TARGET libssl>=3.0 libcrypto>=3.0)
pkg_search_module(HOLDFAST_MSGPACK REQUIRED msgpack-c msgpack)

file(GLOB HOLDFAST_CLIENT_SOURCES CONFIGURE_DEPENDS *.c client/*.c)
# Its own headers have plain names: programs see this one only.
configure_file(holdfast.h include/holdfast.h COPYONLY)
add_library(holdfast STATIC ${HOLDFAST_CLIENT_SOURCES})
add_library(holdfast::holdfast ALIAS holdfast)
set_target_properties(holdfast PROPERTIES C_STANDARD 23 C_EXTENSIONS ON C_VISIBILITY_PRESET hidden
                      POSITION_INDEPENDENT_CODE ON)
target_compile_definitions(holdfast PRIVATE _GNU_SOURCE)
target_include_directories(holdfast PUBLIC ${CMAKE_CURRENT_BINARY_DIR}/include PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/..)
target_link_libraries(holdfast PUBLIC PkgConfig::HOLDFAST_OPENSSL ${HOLDFAST_MSGPACK_LIBRARIES} Threads::Threads m)
