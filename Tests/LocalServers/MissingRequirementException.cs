namespace AspireRedis.LocalServers;

/// <summary>
/// This machine cannot run the test. The test is left out, unless the environment variable <c>TESTS_REQUIRE_PROGRAMS</c> is 1.
/// </summary>
/// <param name="message">What the test needs, and the remedy.</param>
public sealed class MissingRequirementException(string message) : Exception(message);
